/** A part of `make search`: a cluster with 500 MB of configs grows to three managers, is locked, and shrinks again. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { get, type IncomingMessage } from "node:http";
import { after, before, describe, type TestContext, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import { managerStatuses } from "../support/manager-status.ts";
import { writeConfig } from "../support/writers.ts";

const CONFIGS = 500;
const DATA = randomBytes(1_000_000).toString("base64");
/** The limit of each step, on a busy machine. */
const SLOW = { timeoutMs: 15 * 60_000, intervalMs: 1_000 };
const STORE = "/var/lib/weft/store";

describe("500 MB of configs", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let n1: Host;
  let n2: Host;
  let n3: Host;
  before(async () => {
    lab = await Lab.create({ hosts: 3, clients: 0 });
    [n1, n2, n3] = lab.hosts as [Host, Host, Host];
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    await n1.dockerOk(["swarm", "init", "--advertise-addr", n1.ip]);
  });
  after(() => lab?.[Symbol.asyncDispose]());

  test("one manager stores and lists them", async (t) => {
    for (let at = 0; at < CONFIGS; at++) {
      assert.equal(await writeConfig(n1, `config-${at}`, DATA), undefined);
    }
    await hasAll(n1);
    await reportMemory(t, [n1]);
  });

  test("a second manager joins, and a worker becomes the third", async (t) => {
    await join(t, n2, "manager");
    await hasAll(n2);
    await join(t, n3, "worker");
    await ask(n1, ["node", "promote", "n3"]);
    await hasAll(n3);
    await allReachable();
    await reportMemory(t, lab.hosts);
  });

  test("the managers find that their copies are the same", async () => {
    for (const host of lab.hosts) {
      const metrics = async () => (await unixHttp(host.weftSocket, { path: "/metrics" })).body;
      await until(async () => /^weft_store_comparisons_total [1-9]/m.test(await metrics()), {
        what: `a comparison on ${host.name}`,
        ...SLOW,
      });
      assert.match(await metrics(), /^weft_store_mismatches_total 0$/m);
    }
  });

  test("a manager reads them again after its restart", async () => {
    await n3.restartDaemon();
    await hasAll(n3);
    await allReachable();
  });

  test("autolock encrypts them with a new key", async (t) => {
    await ask(n1, ["swarm", "update", "--autolock=true"]);
    const key = await ask(n1, ["swarm", "unlock-key", "-q"]);
    await n2.restartDaemon();
    await n2.dockerOk(["swarm", "unlock"], { stdin: key, ...SLOW });
    await hasAll(n2);
    await allReachable();
    await reportMemory(t, lab.hosts);
  });

  test("they move back to SQLite", async (t) => {
    for (const { name } of [n3, n2]) {
      await ask(n1, ["node", "demote", name]);
      const isWorker = async () => ((await managerStatuses(n1))[name] ?? "") === "";
      await until(isWorker, { what: `${name} to be a worker`, ...SLOW });
    }
    await until(() => !existsSync(n1.path(`${STORE}/engine.json`)), { what: "the move", ...SLOW });
    await reportMemory(t, [n1]);
    const key = await ask(n1, ["swarm", "unlock-key", "-q"]);
    await n1.restartDaemon();
    await n1.dockerOk(["swarm", "unlock"], { stdin: key, ...SLOW });
    await hasAll(n1);
  });

  /** The command may end before the state is copied. It then continues by itself, or asks to be repeated. */
  async function join(t: TestContext, host: Host, role: string): Promise<void> {
    const token = (await ask(n1, ["swarm", "join-token", "-q", role])).trim();
    const isJoining = async () => {
      const { stderr } = await host.docker(["swarm", "join", "--token", token, n1.ip], SLOW);
      if (stderr !== "") t.diagnostic(stderr.trim());
      return stderr === "" || stderr.includes("will continue in the background");
    };
    await until(isJoining, { what: `${host.name} to join`, ...SLOW });
  }

  async function allReachable(): Promise<void> {
    const statuses = async () => Object.values(await managerStatuses(n1)).sort();
    await until(async () => (await statuses()).join() === "Leader,Reachable,Reachable", {
      what: "three reachable managers",
      ...SLOW,
    });
  }
});

/** Repeats a command until it succeeds, because a busy machine may cause an election. */
async function ask(host: Host, args: readonly string[]): Promise<string> {
  const run = async () => ({ output: await host.dockerOk(args, SLOW) });
  return (await until(run, { what: `'docker ${args.join(" ")}'`, ...SLOW })).output;
}

/** Compares one config, and the length of the list. The whole list is too long for a string. */
async function hasAll(host: Host): Promise<void> {
  const last = async () => {
    const { status, body } = await unixHttp(host.weftSocket, {
      path: `/configs/config-${CONFIGS - 1}`,
    });
    return status === 200 && body.includes(DATA);
  };
  await until(last, { what: `the configs on ${host.name}`, ...SLOW });
  const request = get({ socketPath: host.weftSocket, path: "/configs", agent: false });
  const [answer] = (await once(request, "response")) as [IncomingMessage];
  let bytes = 0;
  for await (const chunk of answer) bytes += (chunk as Buffer).length;
  assert.equal(Math.floor(bytes / DATA.length), CONFIGS);
}

async function reportMemory(t: TestContext, hosts: readonly Host[]): Promise<void> {
  const peakIn = (status: string) =>
    Math.round(Number(/VmHWM:\s+(\d+)/.exec(status)?.[1] ?? 0) / 1024);
  for (const host of hosts) {
    const daemon = readFileSync(`/proc/${host.daemonPid()}/status`, "utf8");
    const { stdout: etcd } = await host.exec(["sh", "-c", "cat /proc/$(pidof etcd)/status"]);
    t.diagnostic(
      `${host.name}: peak of daemon ${peakIn(daemon)} MB, of etcd ${etcd.includes("Name:\tetcd") ? peakIn(etcd) : 0} MB`,
    );
  }
}
