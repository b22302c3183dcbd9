/** The part "deploys": many services at once, each with a published port and one task, on three new hosts. */
import { Lab } from "../../src/lab/lab.ts";
import type { Release } from "../../src/lab/releases.ts";
import { timed } from "../../src/lab/timed.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";
import { engineVersionOf, RELEASES } from "./engines.ts";
import { type CPUTime, meterHosts } from "./host-cpu.ts";

const KINDS: readonly ClusterKind[] = ["Docker Swarm", "Weft"];
const SERVICES = 100;
const SERVICES_QUICK = 10;
const FIRST_PORT = 20_000;

export interface DeploysReport {
  readonly services: number;
  readonly deploys: readonly Deploy[];
}

export interface Deploy {
  readonly version: string;
  readonly kind: ClusterKind;
  /** Both times count from the first request. */
  readonly createdMs: number;
  readonly runningMs: number;
  /** Of the three hosts, until all tasks run. */
  readonly cpu: CPUTime;
}

/** Runs one after the other, because two clusters would disturb each other. */
export async function benchDeploys(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<DeploysReport> {
  const services = options.isQuick ? SERVICES_QUICK : SERVICES;
  const deploys: Deploy[] = [];
  for (const release of RELEASES) {
    for (const kind of KINDS) {
      progress.part(`Deploys: ${services} services with ${kind}, on Debian's ${release}`);
      deploys.push(await deploy(release, kind, services));
    }
  }
  return { services, deploys };
}

async function deploy(release: Release, kind: ClusterKind, services: number): Promise<Deploy> {
  await using lab = await Lab.create({
    hosts: 3,
    clients: 0,
    releases: [release],
    images: ["busybox"],
  });
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  const version = await engineVersionOf(cluster.manager);
  const image = await cluster.imageID("busybox");
  const create = (_: unknown, index: number) =>
    cluster.call("POST", "/services/create", specOf(image, index));
  const readCPUTime = meterHosts(lab, lab.hosts);
  const createdMs = await timed(() => Promise.all(Array.from({ length: services }, create)));
  const runningMs = createdMs + (await timed(() => cluster.untilRunning(services)));
  return { version, kind, createdMs, runningMs, cpu: readCPUTime() };
}

function specOf(image: string, index: number): object {
  return {
    Name: `service-${index}`,
    // The task must listen on its published port. Otherwise Weft would wait for that.
    TaskTemplate: { ContainerSpec: { Image: image, Args: ["httpd", "-f"] } },
    EndpointSpec: { Ports: [{ PublishedPort: FIRST_PORT + index, TargetPort: 80 }] },
  };
}
