/**
 * Two hosts without Weft, each with a normal Docker Engine, and a task on the second one that is reached by
 * plain routing. They are the baselines, and carry the alternatives.
 *
 * The task has two addresses. Answers from the second one return through the first host, as in a mesh.
 */
import type { Host } from "../../src/lab/host.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { SERVED, type Served, type Target } from "../loads/load.ts";
import { type Path, ROUTED, ROUTED_VXLAN } from "./path.ts";
import { acceptForwarded, CONTAINER_LINK, ip, routedContainer } from "./routed-container.ts";
import { SERVED_PORTS, startServers } from "./servers.ts";

const DIRECT_ADDRESS = "10.77.0.2";
/** The task's address for clients that come through the entry host. */
export const REMOTE_TASK = "10.77.0.3";
const TUNNEL = "bare0";
/** Neither Weft's port nor the default of another overlay on this machine. */
const TUNNEL_PORT = 8473;
const TUNNEL_VNI = 77;
const TUNNEL_MTU = 1450;
const REPLY_TABLE = 77;

interface Ends {
  readonly entry: Host;
  readonly server: Host;
}

interface TunnelEnd {
  readonly address: string;
  readonly mac: string;
}

const ENTRY_END: TunnelEnd = { address: "10.77.1.1", mac: "02:77:00:00:00:01" };
const SERVER_END: TunnelEnd = { address: "10.77.1.2", mac: "02:77:00:00:00:02" };

/** Creates the tunnel, the task and its servers. Both hosts and their Engines must be running. */
export async function setUpPlainHosts({ entry, server }: Ends): Promise<void> {
  await Promise.all([
    makeTunnel(entry, server, ENTRY_END, SERVER_END),
    makeTunnel(server, entry, SERVER_END, ENTRY_END),
  ]);
  const task = await routedContainer(
    server,
    [DIRECT_ADDRESS, REMOTE_TASK],
    ["busybox", "sleep", "1000000"],
  );
  await ip(entry, [
    `route add ${REMOTE_TASK}/32 via ${SERVER_END.address} dev ${TUNNEL} onlink src ${ENTRY_END.address}`,
  ]);
  await ip(server, [
    `rule add from ${REMOTE_TASK} iif ${CONTAINER_LINK} lookup ${REPLY_TABLE}`,
    `route add default via ${ENTRY_END.address} dev ${TUNNEL} onlink table ${REPLY_TABLE}`,
  ]);
  await startServers(server, task);
}

/** Plain routing to the task's host: the baseline for a local task. */
export async function routedPath(client: Machine, { server }: Ends): Promise<Path> {
  await ip(client, [`route add ${DIRECT_ADDRESS} via ${server.ip}`]);
  return { name: ROUTED, baseline: undefined, client, targets: targetsAt(DIRECT_ADDRESS) };
}

/**
 * Plain routing to the entry host and through the tunnel, in both directions: the baseline for a remote task.
 */
export async function routedVXLANPath(client: Machine, { entry }: Ends): Promise<Path> {
  await ip(client, [`route add ${REMOTE_TASK} via ${entry.ip}`]);
  return { name: ROUTED_VXLAN, baseline: undefined, client, targets: targetsAt(REMOTE_TASK) };
}

function targetsAt(address: string): Record<Served, Target> {
  const target = (served: Served) => [served, { address, port: SERVED_PORTS[served] }] as const;
  return Object.fromEntries(SERVED.map(target)) as Record<Served, Target>;
}

/** Like Weft's tunnel: no learning, one entry and one neighbour for the other end. */
async function makeTunnel(host: Host, peer: Host, own: TunnelEnd, other: TunnelEnd): Promise<void> {
  const vxlan = `type vxlan id ${TUNNEL_VNI} dstport ${TUNNEL_PORT} local ${host.ip} nolearning`;
  await ip(host, [
    `link add ${TUNNEL} address ${own.mac} mtu ${TUNNEL_MTU} ${vxlan}`,
    `address add ${own.address}/32 dev ${TUNNEL}`,
    `link set ${TUNNEL} up`,
    `neighbour add ${other.address} lladdr ${other.mac} dev ${TUNNEL} nud permanent`,
    `route add ${other.address} dev ${TUNNEL}`,
  ]);
  const entry = ["bridge", "fdb", "add", other.mac, "dev", TUNNEL, "dst", peer.ip, "self"];
  await host.execOk([...entry, "permanent"]);
  await host.execOk(["sysctl", "-qw", `net.ipv4.conf.${TUNNEL}.rp_filter=2`]);
  await acceptForwarded(host, TUNNEL);
}
