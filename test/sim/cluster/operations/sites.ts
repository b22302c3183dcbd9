/** A service with host names, whose certificates come from the issuer. Other operations leave it alone. */
import type { Random } from "../../../../src/base/random.ts";
import { securedHostsIn } from "../../../../src/manager/store/queries/route-certificates.ts";
import {
  acmeAccountIn,
  hostRecordsIn,
} from "../../../../src/manager/store/records/acme-records.ts";
import type { Cluster } from "../cluster.ts";
import { issuerOf } from "../edges/issuer.ts";
import { chance, pick } from "../world/chance.ts";
import { currentProcess } from "../world/process.ts";
import { anyManager, type Operation } from "./operation.ts";
import { deploy, serviceOf } from "./timing.ts";

export const SITE = "site";
/** Its DNS records lead to another place, so its orders always fail. */
export const ELSEWHERE = "elsewhere.test";
/** Short enough for renewals in most runs. */
export const LIFE_MS = 6 * 60_000;
const HOSTS = ["a.test", "b.test", ELSEWHERE];
/** The user ends each pause that is longer than the first one. */
const PATIENCE_MS = 60_000;

export const SITES: Operation = {
  name: "deploy or remove a site with certificates",
  weight: 2,
  keepsServing: true,
  async run(cluster, random) {
    if (serviceOf(cluster, SITE) !== undefined && chance(random, 0.3))
      return await removeSite(cluster, random);
    await deploySite(cluster, random, ["www.test", ...HOSTS.filter(() => chance(random, 0.5))]);
    await enableAcme(cluster, random);
  },
};

export function deploySite(cluster: Cluster, random: Random, hosts: readonly string[]) {
  return deploy(cluster, random, {
    Name: SITE,
    Labels: { "weft.http.host": hosts.join(), "weft.http.port": "80" },
    TaskTemplate: { ContainerSpec: { Image: "quick:latest" } },
    Mode: { Replicated: { Replicas: 1 } },
  });
}

export async function removeSite(cluster: Cluster, random: Random): Promise<void> {
  cluster.note(`docker service rm ${SITE}`);
  await cluster.ask(anyManager(cluster, random), "DELETE", `/services/${SITE}`);
}

export async function enableAcme(cluster: Cluster, random: Random): Promise<void> {
  const issuer = issuerOf(cluster.world);
  issuer.lifeMs = LIFE_MS;
  // The DNS has all ready nodes, and the issuer calls one of them.
  issuer.validates = (host, thumbprint) => {
    const ready = cluster.nodes.filter((node) => cluster.objectOf(node)?.status.state === "ready");
    const { routes = [], tls } = pick(currentProcess().random, ready)?.proxy.view ?? {};
    const isRouted = host !== ELSEWHERE && routes.some(({ hosts }) => hosts.includes(host));
    return isRouted && tls?.thumbprint === thumbprint;
  };
  cluster.note("weft acme enable");
  const settings = { Email: "me@example.com", Agree: true, Directory: "https://issuer.test/" };
  await cluster.ask(anyManager(cluster, random), "POST", "/weft/acme/enable", settings);
}

/** Faults make challenges fail, and the pauses after that grow to hours. */
export function retryChore(cluster: Cluster, random: Random): (() => Promise<void>) | undefined {
  const { objects, leader } = cluster;
  const account = objects && acmeAccountIn(objects);
  if (objects === undefined || leader === undefined || account === undefined) return undefined;
  const isPaused = [...securedHostsIn(objects).keys()].some((host) => {
    const { round, retryAtMs = 0 } = hostRecordsIn(objects).get(host)?.attempt ?? {};
    const isLong = retryAtMs - leader.host.timeOfDay > PATIENCE_MS;
    return host !== ELSEWHERE && round === account.round && isLong;
  });
  if (!isPaused) return undefined;
  return async () => {
    cluster.note("weft acme retry");
    await cluster.ask(anyManager(cluster, random), "POST", "/weft/acme/retry");
  };
}
