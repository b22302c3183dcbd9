/** The three limits of internals/architecture.md. Each is measured with a single failure in a converged cluster. */
import type { Random } from "../../../../src/base/random.ts";
import { usesLastResort } from "../../../../src/shared/mesh/mesh.ts";
import type { Cluster } from "../cluster.ts";
import type { Program } from "../edges/programs.ts";
import { victim } from "../faults/fault.ts";
import type { SimNode } from "../node.ts";
import { type Kind, kindOf } from "../operations/specs.ts";
import { hasStay } from "../operations/volume-policy.ts";
import { pick } from "../world/chance.ts";
import { Violation } from "./check.ts";

const DEAD_NODE_MS = 3_000;
const REPLACED_MS = 18_000;
const REPLACED_WITH_MOUNT_MS = 35_000;
const STOPPED_ENDPOINT_MS = 200;
/** Two nodes cannot tell which of them has failed. */
const NODES_MIN = 3;

export async function hostDies(cluster: Cluster, random: Random): Promise<void> {
  if (cluster.nodes.length < NODES_MIN) return;
  // The failure comes at any moment between two heartbeats and probes.
  await cluster.world.sleep(5_000 * (1 + random.next()));
  await killHost(cluster, victim(cluster, random));
}

/** Switches the host off for as long as the limits take, and checks them. */
export async function killHost(cluster: Cluster, node: SimNode): Promise<void> {
  const { managers, leader, programs } = cluster;
  const lost = [...node.engine.programs.values()];
  const hasLeader = node !== leader && (!managers.includes(node) || managers.length > 2);
  cluster.note(`FAULT: ${node.name} dies`);
  node.powerOff();
  await cluster.world.sleep(DEAD_NODE_MS);
  requireUnused(cluster, lost, `${DEAD_NODE_MS} ms after its host has died`);
  cluster.count("dead hosts");
  await cluster.world.sleep(REPLACED_MS - DEAD_NODE_MS);
  // The first node is the only one that always takes tasks.
  if (hasLeader && node !== cluster.nodes[0]) {
    requireReplaced(cluster, programs, "web", REPLACED_MS);
    if (!hasStay(cluster) && lost.some(({ service }) => kindOf(service) === "files")) {
      await cluster.world.sleep(REPLACED_WITH_MOUNT_MS - REPLACED_MS);
      requireReplaced(cluster, programs, "files", REPLACED_WITH_MOUNT_MS);
    }
  }
  node.powerOn();
}

export async function taskDies(cluster: Cluster, random: Random): Promise<void> {
  const { engine, services } = victim(cluster, random);
  const program = pick(random, [...engine.programs.values()]);
  if (program === undefined) return;
  cluster.note(`FAULT: ${program.config.name} dies`);
  services.post(0, () => engine.exit(program.config.taskID, 1));
  await cluster.world.sleep(STOPPED_ENDPOINT_MS);
  requireUnused(cluster, [program], `${STOPPED_ENDPOINT_MS} ms after its end`);
  cluster.count("dead tasks");
}

function requireUnused(cluster: Cluster, dead: readonly Program[], when: string): void {
  const served = new Set(cluster.programs.map(({ service }) => service));
  for (const { meshAddress = "", service, config } of dead) {
    // The endpoint's address is free, and a replacement may have it already.
    if (cluster.programs.some((program) => program.meshAddress === meshAddress)) continue;
    // Without another task behind the same port it does not matter where the clients fail.
    if (!served.has(service) || kindOf(service) === "probe") continue;
    const user = cluster.nodes.find(
      ({ kernel }) =>
        kernel.state.endpoints.get(meshAddress) === "live" &&
        // The only other task may be a replacement that is still starting.
        !kernel.view?.services.some((one) => one.serviceName === service && usesLastResort(one)),
    );
    if (user) throw new Violation(`${user.name} sends new clients to ${config.name} ${when}`);
  }
}

function requireReplaced(
  cluster: Cluster,
  before: readonly Program[],
  kind: Kind,
  afterMs: number,
) {
  const count = (programs: readonly Program[], name: string) =>
    programs.filter(({ service }) => service === name).length;
  for (const name of new Set(before.map(({ service }) => service))) {
    const missing = count(before, name) - count(cluster.programs, name);
    if (kindOf(name) === kind && missing > 0)
      throw new Violation(`${name} lacks ${missing} tasks ${afterMs} ms after a host has died`);
  }
}
