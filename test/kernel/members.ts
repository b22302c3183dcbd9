/** Helpers for the parts of cluster.test.ts. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Place } from "../../src/lab/place.ts";
import { underUnit } from "../../src/lab/under-unit.ts";
import { until } from "../../src/lab/until.ts";
import { KEEPER_SOCKET } from "../../src/node/keeper/protocol.ts";
import { type RunningTask, type Swarm, weft } from "../support/swarm.ts";

export const PYTHON = "/usr/bin/python3";
export const SCTP_PROGRAM = join(import.meta.dirname, "../support/sctp.py");
const CAPTURE_PROGRAM = join(import.meta.dirname, "capture.py");

/** The last line of a diagnosis without a serious problem. */
export const HEALTHY = /, 0 fail\n/;

/** Part of everything that the tests send and that an observer must not read. */
export const TEXT = "READABLE";

/** The tasks of a global service on the first and the second host. */
export async function tasksOnBoth(
  swarm: Swarm,
  service: string,
): Promise<[RunningTask, RunningTask]> {
  const tasks = await swarm.converged(service);
  const [first, second] = swarm.hosts.map((host) => tasks.find((task) => task.host === host));
  assert.ok(first !== undefined && second !== undefined, `${service} runs on both hosts`);
  return [first, second];
}

export async function inTask(task: RunningTask, ...argv: readonly string[]): Promise<string> {
  return (await task.host.engineOk(["exec", task.containerID, ...argv])).trim();
}

/** Reads what passes the host's link to the LAN during `work`. */
export async function captured(
  host: Pick<Place, "spawn">,
  work: () => Promise<void>,
  link = "eth0",
  senderMACs: readonly string[] = [],
) {
  const capture = await host.spawn([PYTHON, CAPTURE_PROGRAM, link, TEXT, ...senderMACs]);
  await until(() => capture.output().includes("started"), { what: "the capture to start" });
  await work();
  await capture.end();
  const [, frames, readable] = /(\d+) frames, (\d+) readable/.exec(capture.output()) ?? [];
  return { frames: Number(frames), readable: Number(readable) };
}

/** Sends ten pings in each second of `work`. All must be answered. */
export async function withoutLoss(
  from: Place,
  address: string,
  work: () => Promise<void>,
): Promise<void> {
  const pings = await from.spawn(["ping", "-i", "0.1", "-W", "60", address]);
  await work();
  await pings.end("SIGINT");
  const [, sent, received] = /(\d+) packets transmitted, (\d+) received/.exec(pings.output()) ?? [];
  assert.ok(Number(sent) > 0, pings.output());
  // The last one may be under way.
  assert.ok(Number(sent) - Number(received) <= 1, `${sent} pings, ${received} answers`);
}

/** Repeats `weft doctor` until it has found all of this. It gives the host's programs only some seconds to answer. */
export async function diagnosed(host: Host, ...findings: readonly RegExp[]): Promise<void> {
  const look = async () => {
    const { stdout } = await weft(host, "doctor");
    const isFound = findings.every((finding) => finding.test(stdout));
    assert.ok(isFound, stdout);
    return true;
  };
  await until(look, { what: `weft doctor on ${host.name} to say ${findings.join(" and ")}` });
}

/** Starts the keeper as its systemd unit does. A daemon gives a keeper of its own only 20 s to start. */
export async function startKeeper(host: Host): Promise<void> {
  const keeper = [join(REPOSITORY, "bin/weft"), "keeper"];
  await host.spawn(await underUnit(host, "weft-keeper.service", keeper), { name: "keeper" });
  const socket = host.path(KEEPER_SOCKET);
  await until(() => existsSync(socket), { what: `the keeper of ${host.name} to start` });
}
