/**
 * Prints what arrives in Docker Swarm, as swarm.txt has it. Its mesh needs IPVS, so this runs in the emulator. With a clock
 * that counts instructions, the Engine's timeouts do not depend on the machine's load:
 *
 *     COUNTING=1 KERNELS=bookworm test/kernel/run.sh test/e2e/reach/record-swarm.ts | tr -d '\r' | sed -n 's/^REACH //p' >test/e2e/reach/swarm.txt
 */
import { runOk } from "../../../src/lab/process.ts";
import { Places } from "./places.ts";
import { findProbes } from "./probes.ts";
import { kindOf, type Result, sendRound } from "./rounds.ts";

/** The Engine cannot load modules from a host of the lab. */
const MODULES = ["br_netfilter", "vxlan", "ip_vs", "ip_vs_rr", "xt_ipvs", "nf_conntrack", "veth"];
const ROUNDS = 3;

const print = (line: string): void => void process.stdout.write(`REACH ${line}\n`);

await runOk(["modprobe", "--all", ...MODULES]);
// The namespaces of Docker's mesh take this setting from the first one, where an Engine sets it on a real host.
await runOk(["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
await using places = await Places.create("Docker Swarm");
const probesOf = await findProbes(places);
const engine = await places.docker("version", "--format={{.Server.Version}}");
print(
  `# Docker Swarm of Engine ${engine}. Each line: policy of FORWARD, row, source, and what arrived.`,
);
for (const policy of ["DROP", "ACCEPT"] as const) {
  await places.setForwardPolicy(policy);
  let results: readonly Result[] = [];
  for (let round = 0; round < ROUNDS; round++) results = await sendRound(places, probesOf, policy);
  const arrived = results.filter(({ seenAs }) => seenAs.length > 0);
  const cells = Map.groupBy(arrived, ({ row, source }) => `${policy} ${row} ${source}`);
  for (const [cell, all] of [...cells].sort(([a], [b]) => a.localeCompare(b)))
    print(`${cell}: ${[...new Set(all.map(kindOf))].sort().join("; ")}`);
}
