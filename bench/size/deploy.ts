/** Deploys services with nginx and a published port. Ten of them share an overlay network. */
import { LabError } from "../../src/lab/errors.ts";
import type { Cost, LargeCluster } from "./large-cluster.ts";
import { requireEnded, serving } from "./tasks.ts";

const FIRST_PORT = 20_000;
const SERVICES_IN_NETWORK = 10;

/** The first service. It gets the requests and the update, and the others have one task each. */
export const WEB = { name: nameOf(0), port: FIRST_PORT, replicas: 6 } as const;

/**
 * Ends when every node has answered at every port. Every node works on each new service, so one begins when the last one
 * runs. Ten at once keep the daemons of 30 hosts on two cores from answering gossip in time.
 */
export async function deploy(cluster: LargeCluster, services: number): Promise<Cost> {
  const { api } = cluster;
  const image = await api.imageID("nginx");
  const cost = await cluster.costOf(async () => {
    for (let index = 0; index < services; index++) await createService(cluster, image, index);
    await cluster.until(() => allAnswer(cluster, services), "every node to answer at every port");
  });
  const tasks = await api.tasks();
  requireEnded(tasks.length - serving(tasks).length, 0, "the deploy");
  return cost;
}

async function createService(cluster: LargeCluster, Image: string, index: number): Promise<void> {
  const { api } = cluster;
  const [Name, Replicas] = [nameOf(index), index === 0 ? WEB.replicas : 1];
  const network = `network-${Math.floor(index / SERVICES_IN_NETWORK)}`;
  if (index % SERVICES_IN_NETWORK === 0) {
    await api.call("POST", "/networks/create", { Name: network, Driver: "overlay" });
  }
  await api.call("POST", "/services/create", {
    Name,
    TaskTemplate: { ContainerSpec: { Image }, Networks: [{ Target: network }] },
    Mode: { Replicated: { Replicas } },
    EndpointSpec: { Ports: [{ PublishedPort: FIRST_PORT + index, TargetPort: 80 }] },
  });
  const isRunning = async () => {
    const tasks = await api.tasks(Name);
    if (serving(tasks).length === Replicas) return true;
    throw new LabError(`its tasks are ${tasks.map(({ state }) => state).join(", ")}`);
  };
  await cluster.until(isRunning, `${Name} to run`);
}

/** curl expands the list of hosts and the range of ports. */
async function allAnswer({ client, hosts }: LargeCluster, services: number): Promise<boolean> {
  const ports = `[${FIRST_PORT}-${FIRST_PORT + services - 1}]`;
  const urls = `http://{${hosts.map(({ ip }) => ip).join()}}:${ports}/`;
  const flags = ["-sS", "--fail-early", "--max-time", "10", "-H", "Connection: close"];
  const answers = await client.execOk(["curl", ...flags, urls]);
  return answers.match(/^task /gm)?.length === hosts.length * services;
}

function nameOf(index: number): string {
  return `service-${index}`;
}
