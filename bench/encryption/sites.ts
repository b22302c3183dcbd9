/** Two hosts of each system: clients enter at the first one, and nginx runs on the second one. */
import assert from "node:assert/strict";
import { withoutPrefixLength } from "../../src/base/net/ip-address.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import {
  CONFIG_TARGET,
  createNginx,
  PUBLISHED_PORT,
  publish,
  SERVICE,
  TARGET_PORT,
  type Way,
  writeConfig,
} from "../emulator/requests.ts";
import { acceptForwarded, ip, routedContainer } from "../paths/routed-container.ts";
import type { Entrance, System } from "./system-costs.ts";

export interface Site {
  readonly server: Host;
  readonly ways: Readonly<Record<Entrance, Way>>;
}

const NETWORK = "back";
const CLIENT_SERVICE = "client";

const WIREGUARD = "wg0";
const WIREGUARD_PORT = 51_820;
/** The most that WireGuard leaves of Ethernet's 1,500 bytes over IPv4. */
const WIREGUARD_MTU = 1_440;
const [CLIENT_ADDRESS, SERVER_ADDRESS] = ["10.77.0.2", "10.77.0.3"];

export async function siteOf(system: System): Promise<Site> {
  const lab = await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] });
  switch (system) {
    case "WireGuard":
      return routedSite(lab);
    case "Docker Swarm":
      return clusterSite(lab, "Docker Swarm", encryptSwarm);
    case "Weft":
      return clusterSite(lab, "Weft", encryptWeft);
    case "unencrypted":
      return clusterSite(lab, "Weft", (cluster) => createNetwork(cluster, NETWORK));
  }
}

/** The client of the virtual IP is in a task of the first host. */
async function clusterSite(
  lab: Lab,
  kind: ClusterKind,
  makeNetworks: (cluster: Cluster) => Promise<void>,
): Promise<Site> {
  const [entry, server] = [lab.host(1), lab.host(2)];
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  await makeNetworks(cluster);
  await publish(cluster, server, ["--network", NETWORK]);
  await createNginx(cluster, CLIENT_SERVICE, entry, ["--network", NETWORK]);
  const [task] = await cluster.tasks(CLIENT_SERVICE);
  assert.ok(task !== undefined);
  return {
    server,
    ways: {
      port: { client: lab.client(), target: { address: entry.ip, port: PUBLISHED_PORT } },
      "virtual IP": {
        client: await entry.container(task.containerID),
        target: { address: await virtualIPOf(cluster), port: TARGET_PORT },
      },
    },
  };
}

async function encryptWeft(cluster: Cluster): Promise<void> {
  await cluster.call("POST", "/weft/encryption/on");
  await createNetwork(cluster, NETWORK);
}

async function encryptSwarm(cluster: Cluster): Promise<void> {
  await cluster.call("DELETE", "/networks/ingress");
  // The Engine removes its own copy of the network later, and refuses the name until then.
  await cluster.until(
    async () => {
      await createNetwork(cluster, "ingress", "--ingress", "--opt", "encrypted");
      return true;
    },
    "a new ingress network",
    1_000,
  );
  await createNetwork(cluster, NETWORK, "--opt", "encrypted");
}

async function createNetwork(cluster: Cluster, name: string, ...flags: string[]): Promise<void> {
  await cluster.docker(cluster.manager, ["network", "create", "--driver=overlay", ...flags, name]);
}

async function virtualIPOf(cluster: Cluster): Promise<string> {
  const { Id } = (await cluster.call("GET", `/networks/${NETWORK}`)) as { Id: string };
  const { Endpoint } = (await cluster.call("GET", `/services/${SERVICE}`)) as {
    Endpoint: { VirtualIPs: readonly { NetworkID: string; Addr: string }[] };
  };
  const found = Endpoint.VirtualIPs.find(({ NetworkID }) => NetworkID === Id);
  assert.ok(found !== undefined, `${SERVICE} has no virtual IP`);
  return withoutPrefixLength(found.Addr);
}

/** The floor: both clients reach the container's own address, and nothing translates it. */
async function routedSite(lab: Lab): Promise<Site> {
  const [entry, server, outside] = [lab.host(1), lab.host(2), lab.client()];
  const mount = `--volume=${writeConfig(server)}:${CONFIG_TARGET}`;
  const nginx = await routedContainer(server, [SERVER_ADDRESS], [mount, "nginx"]);
  const inside = await routedContainer(entry, [CLIENT_ADDRESS], ["nginx"]);
  for (const container of [nginx, inside])
    await ip(container, [`link set eth0 mtu ${WIREGUARD_MTU}`]);
  const [entryKey, serverKey] = [await addWireGuard(entry), await addWireGuard(server)];
  await addPeer(entry, server, serverKey, [SERVER_ADDRESS]);
  await addPeer(server, entry, entryKey, [CLIENT_ADDRESS, outside.ip]);
  await ip(outside, [`route add ${SERVER_ADDRESS} via ${entry.ip}`]);
  const target = { address: SERVER_ADDRESS, port: TARGET_PORT };
  return {
    server,
    ways: { port: { client: outside, target }, "virtual IP": { client: inside, target } },
  };
}

/** Resolves with the public key. */
async function addWireGuard(host: Host): Promise<string> {
  const file = "/run/wireguard.key";
  const key = await host.execOk(["wg", "genkey"]);
  await host.execOk(["tee", file], { stdin: key });
  await ip(host, [`link add ${WIREGUARD} mtu ${WIREGUARD_MTU} up type wireguard`]);
  const settings = ["private-key", file, "listen-port", `${WIREGUARD_PORT}`];
  await host.execOk(["wg", "set", WIREGUARD, ...settings]);
  await acceptForwarded(host, WIREGUARD);
  return (await host.execOk(["wg", "pubkey"], { stdin: key })).trim();
}

async function addPeer(
  host: Host,
  peer: Host,
  key: string,
  behindPeer: readonly string[],
): Promise<void> {
  await host.execOk([
    ...["wg", "set", WIREGUARD, "peer", key, "endpoint", `${peer.ip}:${WIREGUARD_PORT}`],
    ...["allowed-ips", behindPeer.join()],
  ]);
  await ip(
    host,
    behindPeer.map((address) => `route add ${address} dev ${WIREGUARD}`),
  );
}
