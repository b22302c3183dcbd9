/**
 * A part of `make search`: a second manager joins and leaves again, and one program is killed at one step. The first
 * manager's store moves from SQLite to etcd and back meanwhile.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { managerStatuses } from "../support/manager-status.ts";
import { configsAt, writeConfig } from "../support/writers.ts";
import { killed } from "./faults.ts";

const STORE = "/var/lib/weft/store";
/** Exists while the SQLite store is open. */
const SQLITE = `${STORE}/cluster.sqlite-wal`;
const MARKER = `${STORE}/engine.json`;
const ETCD_DATA = `${STORE}/etcd/member/wal`;
const has = (path: string) => (host: Host) => existsSync(host.path(path));

type Who = "first" | "new";
type Kill = readonly [victim: Who, program: "daemon" | "etcd"];

const killsOf = (victim: Who): readonly Kill[] => [
  [victim, "daemon"],
  [victim, "etcd"],
];
const KILLS_OF_BOTH = [...killsOf("first"), ...killsOf("new")];

interface Step {
  readonly who: Who;
  readonly name: string;
  readonly isReached: (host: Host) => boolean;
  /** One test for each. */
  readonly kills: readonly Kill[];
}

/** Steps of a host on its way into the cluster, and of the first manager meanwhile, by the files that they have. */
const STEPS: readonly Step[] = [
  {
    who: "new",
    name: "has its certificate",
    isReached: has("/var/lib/weft/certificates/swarm-node.crt"),
    kills: [["new", "daemon"]],
  },
  { who: "first", name: "moves its store", isReached: has(ETCD_DATA), kills: killsOf("first") },
  { who: "first", name: "has moved its store", isReached: has(MARKER), kills: killsOf("first") },
  { who: "new", name: "is admitted", isReached: has(MARKER), kills: KILLS_OF_BOTH },
  { who: "new", name: "has started etcd", isReached: has(ETCD_DATA), kills: KILLS_OF_BOTH },
];

/** Steps of the first manager after the second one has left. */
const STEPS_BACK: readonly Omit<Step, "who">[] = [
  { name: "moves its store back", isReached: has(SQLITE), kills: killsOf("first") },
  {
    name: "has moved its store back",
    isReached: (host) => !has(MARKER)(host),
    kills: [["first", "daemon"]],
  },
];

describe("a second manager joins and leaves", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let first: Host;
  let second: Host;
  const written: string[] = [];
  before(async () => {
    lab = await Lab.create({ hosts: 2, clients: 0 });
    [first, second] = lab.hosts as [Host, Host];
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    await first.dockerOk(["swarm", "init", "--advertise-addr", first.ip]);
  });
  after(() => lab?.[Symbol.asyncDispose]());

  for (const { who, name, isReached, kills } of STEPS) {
    for (const [victim, program] of kills) {
      test(`the ${victim} manager's ${program} is killed when the ${who} manager ${name}`, async () => {
        await write();
        const joining = join();
        await until(() => isReached(hostOf(who)), { what: name, intervalMs: 1 });
        await killed(hostOf(victim), program);
        await joining;
        await until(isMember, { what: "the new manager to be reachable" });
        await write();
        await leave();
        await write();
      });
    }
  }

  for (const { name, isReached, kills } of STEPS_BACK) {
    for (const [, program] of kills) {
      test(`the first manager's ${program} is killed when it ${name}`, async () => {
        await join();
        await until(isMember, { what: "the new manager to be reachable" });
        await write();
        await leave(async () => {
          await until(() => isReached(first), { what: name, intervalMs: 1 });
          await killed(first, program);
        });
        await write();
      });
    }
  }

  test("a new manager that the leader gave up joins when it returns", async () => {
    const joining = join();
    await until(() => has(ETCD_DATA)(second), { what: "its etcd to start", intervalMs: 1 });
    await second.killDaemon("SIGKILL");
    await joining;
    const isAlone = async () => Object.values(await managerStatuses(first)).join() === "Leader";
    await until(isAlone, { what: "the leader to give it up" });
    await second.startDaemon();
    await until(isMember, { what: "the new manager to be reachable" });
    await leave();
  });

  function hostOf(who: Who): Host {
    return who === "first" ? first : second;
  }

  /** May fail, because a program is killed meanwhile. */
  async function join(): Promise<void> {
    const token = (await first.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
    await second.docker(["swarm", "join", "--token", token, first.ip]);
  }

  /** Like a user, tries again if the first attempt had no result. */
  async function isMember(): Promise<boolean> {
    const state = await second.docker(["info", "--format", "{{.Swarm.LocalNodeState}}"]);
    if (state.stdout.trim() === "inactive") await join();
    // The first manager does not answer while it restarts.
    const statuses = await managerStatuses(first).catch(() => ({}));
    return Object.values(statuses).toSorted().join() === "Leader,Reachable";
  }

  /** An interrupted attempt to join may have left a node of the same name, as on Docker Swarm. So the IDs are used. */
  async function leave(meanwhile = async () => {}): Promise<void> {
    const done = (...args: readonly string[]) =>
      until(async () => (await first.docker(args)).code === 0, { what: args.join(" ") });
    const idOf = async (host: Host) =>
      (await host.dockerOk(["info", "--format", "{{.Swarm.NodeID}}"])).trim();
    const [own, other] = [await idOf(first), await idOf(second)];
    await done("node", "demote", other);
    await meanwhile();
    await until(() => !has(MARKER)(first), { what: "the store to be in SQLite again" });
    await until(async () => (await second.docker(["swarm", "leave"])).code === 0, {
      what: "the host to leave",
    });
    const nodes = (await first.dockerOk(["node", "ls", "-q"])).trim().split("\n");
    await done("node", "rm", "--force", ...nodes.filter((id) => id !== own));
  }

  /** Writes, and checks that every earlier write is still there. */
  async function write(): Promise<void> {
    let attempts = 0;
    const name = await until(
      async () => {
        // An attempt without an answer may have written its config.
        const config = `config-${written.length}-${attempts++}`;
        return (await writeConfig(first, config)) === undefined && config;
      },
      { what: "a write to be acknowledged" },
    );
    written.push(name);
    const found = await configsAt(first);
    assert.deepEqual(
      written.filter((one) => !found.includes(one)),
      [],
    );
  }
});
