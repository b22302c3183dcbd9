/** A part of `make search`: faults that are always tried. Each test begins and ends with three managers. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { allReachable, managerStatuses } from "../support/manager-status.ts";
import { formManagers } from "../support/skewed-managers.ts";
import { FAULTS, fillDisk } from "./faults.ts";
import { Rounds } from "./rounds.ts";

const LEADER_FAULTS = ["the daemon is paused", "no packet comes to the host"];
const ROLE_FAULTS = FAULTS.filter(({ changesRoles }) => changesRoles === true);

describe("managers under faults", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let rounds: Rounds;
  before(async () => {
    lab = await Lab.create({ hosts: 3, clients: 0 });
    rounds = new Rounds(lab.hosts);
    await formManagers(lab.hosts);
  });
  after(() => lab?.[Symbol.asyncDispose]());

  for (const name of LEADER_FAULTS) {
    test(`the leader loses no acknowledged write: ${name}`, async (context) => {
      const fault = FAULTS.find((each) => each.name === name) ?? assert.fail(name);
      const gapMs = await rounds.run(fault, await leader());
      context.diagnostic(`writes were away for ${gapMs} ms`);
    });
  }

  test("a leader with a full disk warns, hands over and recovers", async () => {
    await rounds.run({ name: "the disk is full", run: fillDisk }, await leader());
  });

  for (const fault of ROLE_FAULTS) {
    test(`a change of roles is completed: ${fault.name}`, async () => {
      await rounds.run(fault, await leader());
    });
  }

  test("a manager that was removed by 'docker node rm' leaves when it returns, and can join again", async () => {
    const removed = await leader();
    const [other = removed] = lab.hosts.filter((host) => host !== removed);
    await removed.killDaemon("SIGKILL");
    const done = async (...args: readonly string[]) =>
      until(async () => (await other.docker(args)).code === 0, { what: args.join(" ") });
    await done("node", "demote", removed.name);
    await done("node", "rm", "--force", removed.name);
    await removed.startDaemon();
    const state = () => removed.dockerOk(["info", "--format", "{{.Swarm.LocalNodeState}}"]);
    await until(async () => (await state()).trim() === "inactive", { what: "it to leave" });
    const token = (await other.dockerOk(["swarm", "join-token", "-q", "manager"])).trim();
    await removed.dockerOk(["swarm", "join", "--token", token, other.ip]);
    await allReachable(other);
  });

  async function leader(): Promise<Host> {
    const found = Object.entries(await managerStatuses(lab.host(1)));
    const name = found.find(([, status]) => status === "Leader")?.[0];
    return lab.hosts.find((host) => host.name === name) ?? assert.fail("there is no leader");
  }
});
