/** Types a command on a cluster's manager, checks its result, and measures it. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { COMPOSE, NEWEST_CLI } from "../../src/lab/docker-clis.ts";
import { CommandError, LabError } from "../../src/lab/errors.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { labEnvironment, lastLines } from "../../src/lab/process.ts";
import type { Cluster } from "../control/cluster.ts";
import { type CPUTime, meterHosts } from "../starts/host-cpu.ts";

/** On the manager, with the user's project and Docker's settings. */
export const HOME = "/run/bench";
export const FILE = `${HOME}/compose.yaml`;
const COMMAND_MS_MAX = 600_000;
/** A command that may hang is ended after this time, with the status of `timeout`. */
const HANG = { seconds: 10, status: 124 };

export interface Sample {
  readonly wallMs: number;
  /** From the command's start until its last new task runs. Undefined for a command that starts none. */
  readonly runningMs: number | undefined;
  /** The CPU time of the command and its children. */
  readonly commandMs: number;
  /** The highest resident memory of one of those processes. */
  readonly peakBytes: number;
  readonly hosts: CPUTime;
}

export interface Typed {
  /** A line for the shell. */
  readonly command: string;
  /** The output has exactly this many lines that match. */
  readonly prints: readonly [count: number, line: RegExp];
  /** Docker Swarm's logs often stop before their end (moby/moby#38640). */
  readonly mayHang?: true;
  /** Waits for the command's effect. For new tasks, it resolves with the time at which the last one began to run. */
  readonly effect?: () => Promise<number | undefined>;
}

export class Stopwatch {
  readonly cluster: Cluster;
  readonly #readCPUTime: () => CPUTime;

  /** No container may run yet. */
  constructor(lab: Lab, cluster: Cluster) {
    this.cluster = cluster;
    this.#readCPUTime = meterHosts(lab, cluster.hosts);
    const plugins = cluster.manager.path(`${HOME}/cli-plugins`);
    mkdirSync(plugins, { recursive: true });
    symlinkSync(COMPOSE, join(plugins, "docker-compose"));
  }

  write(file: string): void {
    writeFileSync(this.cluster.manager.path(FILE), file);
  }

  /** Throws if the command fails, or prints a wrong result. */
  async measure(typed: Typed): Promise<Sample> {
    const sample = await this.attempt(typed);
    if (sample === undefined) throw new LabError(`'${typed.command}' has hung`);
    return sample;
  }

  /** The same, but undefined if the command may hang, and does. */
  async attempt({ command, prints, effect, mayHang }: Typed): Promise<Sample | undefined> {
    const { manager, kind } = this.cluster;
    const env = {
      PATH: [join(REPOSITORY, "bin"), dirname(NEWEST_CLI), labEnvironment()["PATH"]].join(":"),
      DOCKER_HOST: kind === "Weft" ? "unix:///run/weft.sock" : "unix:///var/run/docker.sock",
      DOCKER_CONFIG: HOME,
      XDG_CACHE_HOME: HOME,
    };
    const time = ["time", "--format=%e %U %S %M", `--output=${HOME}/time`];
    const [before, startedAt] = [this.#readCPUTime(), Date.now()];
    const limit = mayHang ? ["timeout", `${HANG.seconds}`] : [];
    const argv = [...time, ...limit, "sh", "-c", `exec ${command}`];
    const { code, stdout, stderr } = await manager.exec(argv, { env, timeoutMs: COMMAND_MS_MAX });
    if (mayHang && code === HANG.status) return undefined;
    if (code !== 0) throw new CommandError([command], code, lastLines(stdout + stderr));
    requireLines(command, stdout, prints);
    const runningAt = await effect?.();
    const after = this.#readCPUTime();
    const [wallS = 0, userS = 0, systemS = 0, peakKiB = 0] = readFileSync(
      manager.path(`${HOME}/time`),
      "utf8",
    )
      .split(" ")
      .map(Number);
    return {
      wallMs: wallS * 1_000,
      runningMs: runningAt === undefined ? undefined : runningAt - startedAt,
      commandMs: (userS + systemS) * 1_000,
      peakBytes: peakKiB * 1_024,
      hosts: { wholeMs: after.wholeMs - before.wholeMs, ownMs: after.ownMs - before.ownMs },
    };
  }
}

export function requireLines(command: string, output: string, prints: Typed["prints"]): void {
  const [count, pattern] = prints;
  const found = output.split("\n").filter((line) => pattern.test(line)).length;
  if (found === count) return;
  throw new LabError(
    `'${command}' has printed ${found} lines like ${pattern}, not ${count}:\n${lastLines(output)}`,
  );
}
