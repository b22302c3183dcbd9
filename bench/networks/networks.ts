/**
 * The part "networks": the cost of many overlay networks on a node, and whether they slow down a change of one.
 */

import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { bridgeName } from "../../src/shared/mesh/overlay-links.ts";
import { bridgeCommands, portCommands } from "../../src/shared/mesh/testing/link-commands.ts";
import type { Progress } from "../progress.ts";
import { type Summary, summarize } from "../stats.ts";
import { type LocalContainer, localContainer } from "./view.ts";
import type { NetworksTimes, NetworksWork } from "./worker.ts";

const SIZES = [10, 100, 1_000];
const SIZES_QUICK = [10, 300];
const CHANGES = 10;
const WORKER = new URL("./worker.ts", import.meta.url).pathname;
const WORKER_TIMEOUT_MS = 300_000;

/** The results for a node with this many networks. */
export interface NetworksResult extends Omit<NetworksTimes, "changeMs"> {
  readonly networks: number;
  readonly change: Summary;
}

export interface NetworksReport {
  readonly sizes: readonly NetworksResult[];
}

export async function benchNetworks(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<NetworksReport> {
  const sizes = options.isQuick ? SIZES_QUICK : SIZES;
  progress.part(`Networks: ${sizes.join(", ")} overlay networks with a container each`);
  await using lab = await Lab.create({ hosts: sizes.length, clients: 0, engine: false });
  const results: NetworksResult[] = [];
  for (const [index, networks] of sizes.entries()) {
    progress.step(`${networks} networks: containers`);
    const host = lab.host(index + 1);
    const containers = Array.from({ length: networks }, (_, at) => localContainer(at));
    await makeContainers(host, containers);
    progress.step(`${networks} networks: apply and change`);
    results.push(await measure(host, networks));
  }
  return { sizes: results };
}

async function measure(host: Host, networks: number): Promise<NetworksResult> {
  const plan: NetworksWork = { networks, underlayAddress: host.ip, changes: CHANGES };
  const argv = [process.execPath, WORKER, JSON.stringify(plan)];
  const { code, stdout, stderr } = await host.exec(argv, { timeoutMs: WORKER_TIMEOUT_MS });
  if (code !== 0) throw new LabError(`${networks} networks: ${stderr}`);
  const { changeMs, ...rest } = JSON.parse(stdout) as NetworksTimes;
  return { networks, ...rest, change: summarize(changeMs) };
}

/** Creates bridge, port and namespace as the keeper and the Engine do. */
export async function makeContainers(
  host: Host,
  containers: readonly LocalContainer[],
): Promise<void> {
  const bridges = [...new Set(containers.map(({ vni }) => bridgeName(vni)))];
  const lines = [
    ...bridges.flatMap((bridge) => bridgeCommands(bridge)),
    ...containers.flatMap(linesOf),
  ];
  const { code, stderr } = await host.exec(["ip", "-batch", "-"], {
    stdin: lines.join("\n"),
    timeoutMs: WORKER_TIMEOUT_MS,
  });
  if (code !== 0) throw new LabError(`containers of ${host.name}: ${stderr}`);
}

function linesOf({ vni, link, mac, namespace }: LocalContainer): readonly string[] {
  return [
    `netns add ${namespace}`,
    `link add ${link} mtu 1450 type veth peer name eth0 address ${mac} mtu 1450 netns ${namespace}`,
    ...portCommands(link, bridgeName(vni)),
  ];
}
