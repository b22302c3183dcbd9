/** The kinds of overload, one for each row of the table. */
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { whilePaused } from "../../test/support/half-dead.ts";
import { type Limit, whileThrottled } from "./throttle.ts";

export interface Row {
  readonly title: string;
  readonly victims: "a follower" | "the leader" | "all";
  /** Whether the victim leaves the network. Clients and writers then use only the other hosts. */
  readonly isAway?: true;
  /** Whether a user updates a service meanwhile. */
  readonly hasUpdate?: true;
  /** Whether `--quick` has this row. */
  readonly isQuick?: true;
  /** Resolves when the fault of this host has ended. */
  readonly fault: (host: Host, lab: Lab) => Promise<void>;
}

/** The duration of a slow disk or a throttled processor. */
const LASTING_MS = 40_000;
const STALLS_MS = [300, 3_500, 800, 2_000, 1_200, 3_000, 500, 2_500, 1_500, 3_200];
const BETWEEN_STALLS_MS = 2_000;
const BUSY_LOOPS = 2;

export const ROWS: readonly Row[] = [
  paused("the leader", 2),
  { ...paused("a follower", 5), isQuick: true },
  paused("a follower", 12),
  paused("the leader", 12),
  cut("a follower", 3),
  cut("a follower", 8),
  { ...cut("the leader", 12), isQuick: true },
  { title: "a follower stalls ten times", victims: "a follower", isAway: true, fault: stall },
  {
    title: "the leader has 10 % of a core",
    victims: "the leader",
    fault: throttle({ share: 0.1, loops: 0 }),
  },
  busy(20),
  { ...busy(10), isQuick: true },
  { title: "the leader's fsync takes 2 s", victims: "the leader", fault: slowDisk(2_000) },
  { title: "each fsync takes 2 s", victims: "all", fault: slowDisk(2_000), isQuick: true },
  { title: "each fsync takes 5 s", victims: "all", fault: slowDisk(5_000) },
];

function paused(victims: Row["victims"], seconds: number): Row {
  const fault = (host: Host) => whilePaused(host, () => pause(1_000 * seconds));
  return { title: `${victims} pauses for ${seconds} s`, victims, isAway: true, fault };
}

function cut(victims: Row["victims"], seconds: number): Row {
  const fault = async (host: Host) => {
    await host.cut();
    await pause(1_000 * seconds);
    await host.reconnect();
  };
  return { title: `${victims} is cut off for ${seconds} s`, victims, isAway: true, fault };
}

async function stall(host: Host): Promise<void> {
  for (const stallMs of STALLS_MS) {
    await whilePaused(host, () => pause(stallMs));
    await pause(BETWEEN_STALLS_MS);
  }
}

function busy(percent: number): Row {
  const fault = throttle({ share: percent / 100, loops: BUSY_LOOPS });
  return {
    title: `all are busy at ${percent} % of a core`,
    victims: "all",
    hasUpdate: true,
    fault,
  };
}

function throttle(limit: Limit): Row["fault"] {
  return (host, lab) => whileThrottled(lab, host, limit, () => pause(LASTING_MS));
}

function slowDisk(syncMs: number): Row["fault"] {
  return async (host) => {
    host.slowDisk(syncMs);
    await pause(LASTING_MS);
    host.slowDisk(0);
  };
}
