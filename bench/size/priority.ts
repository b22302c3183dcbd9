/**
 * Lets Weft's programs run before the Engines and the containers. On a machine of its own, a daemon seldom waits for a
 * core. Dozens of hosts on two cores would miss the deadlines of gossip and raft, and each false alarm costs more CPU time.
 */
import { existsSync, readdirSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import type { Host } from "../../src/lab/host.ts";
import { processesOf } from "../starts/host-cpu.ts";

const NICENESS = { manager: -15, worker: -10 };
const WEFT_PROGRAMS = new Set(["node", "etcd"]);

/** Each thread has a priority, which new ones inherit. With autogroups, Linux first divides the time among sessions. */
export function prioritize(host: Host, role: keyof typeof NICENESS): void {
  for (const { pid } of processesOf(host).filter(({ program }) => WEFT_PROGRAMS.has(program))) {
    const autogroup = `/proc/${pid}/autogroup`;
    if (existsSync(autogroup)) writeFileSync(autogroup, `${NICENESS[role]}`);
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      try {
        setPriority(Number(thread), NICENESS[role]);
      } catch (error) {
        // The thread may have ended.
        if (existsSync(`/proc/${pid}/task/${thread}`)) throw error;
      }
    }
  }
}
