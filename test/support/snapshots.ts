/** A cluster with a repository for `weft snapshot`, whose hosts' restic and tar can be held at a chosen call. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import type { ImageName } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { NODE } from "../../src/lab/node-command.ts";
import type { RunResult } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import { Swarm } from "./swarm.ts";

export const WAIT = { timeoutMs: 300_000 };
const PORT = 8000;

export const NO_RESTIC = existsSync("/usr/bin/restic")
  ? undefined
  : "restic is missing: run 'scripts/setup.sh test'";

/** Waits while the file /run/gate has a part of its arguments. */
const GATED = (program: string) => `#!/bin/sh
if [ -e /run/gate ]; then
  case "${program} $*" in $(cat /run/gate))
    touch /run/gated
    for _ in $(seq 3000); do [ -e /run/gate ] || break; sleep 0.1; done
  esac
fi
exec /usr/bin/${program} "$@"
`;

export interface RepositoryServer {
  /** The host and port. */
  readonly address: string;
  kill(): Promise<unknown>;
}

/** Its files outlast it. */
export async function startRepository(machine: Machine): Promise<RepositoryServer> {
  const program = join(REPOSITORY, "test/support/restic-server.ts");
  const server = await machine.spawn([...NODE, program, `${PORT}`, "/var/lib/repository"]);
  await until(() => server.output().includes("listening"), { what: "the repository", ...WAIT });
  return { address: `${machine.ip}:${PORT}`, kill: () => server.end("SIGKILL") };
}

export async function gatedSwarm(hosts: number, images: readonly ImageName[]): Promise<Swarm> {
  const swarm = new Swarm(await Lab.create({ hosts, clients: 1, images }));
  for (const host of swarm.hosts) {
    mkdirSync(host.path("/var/lib/gates"));
    for (const program of ["restic", "tar"])
      writeFileSync(host.path(`/var/lib/gates/${program}`), GATED(program), { mode: 0o755 });
  }
  const env = { PATH: `/var/lib/gates:${process.env["PATH"]}` };
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ env })));
  await swarm.form();
  return swarm;
}

/** Starts a command, and runs `meanwhile` while the host holds the first call that matches the shell's pattern. */
export async function whileHeld<Result>(
  host: Host,
  pattern: string,
  command: () => Promise<Result>,
  meanwhile: () => Promise<unknown>,
): Promise<Result> {
  rmSync(host.path("/run/gated"), { force: true });
  writeFileSync(host.path("/run/gate"), pattern);
  const result = command();
  try {
    await until(() => existsSync(host.path("/run/gated")), { what: pattern, ...WAIT });
    await meanwhile();
  } finally {
    rmSync(host.path("/run/gate"));
  }
  return await result;
}

export function snapshot(host: Host, ...args: readonly string[]): Promise<RunResult> {
  return host.exec([join(REPOSITORY, "bin/weft"), "snapshot", ...args], WAIT);
}

/** Resolves with the output of a command that has to succeed. */
export async function succeeded(run: Promise<RunResult> | RunResult): Promise<string> {
  const { code, stdout, stderr } = await run;
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

export function idIn(output: string): string {
  return /[Ss]napshot ([0-9a-f]{8})\b/.exec(output)?.[1] ?? assert.fail(`no ID in: ${output}`);
}
