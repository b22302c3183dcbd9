import assert from "node:assert/strict";
import { test } from "node:test";
import { askDaemon } from "../../../commands/cli/ask-daemon.ts";
import { NO_LEADER_MESSAGE, NoMajorityError } from "../../../shared/cluster/not-leader.ts";
import { makeNode } from "../../../shared/cluster/testing/factories.ts";
import type { LocalNodeStatus } from "../request/backend.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { type Json, testApi } from "../testing/test-api.ts";

const api = testApi();
const warning = { problem: "no leader", fix: "start it" };
const DISK = "the disk of this manager has 0 MB left";

function report(changes: Partial<LocalNodeStatus>): void {
  const status = { ...api.backend.status(), ...changes };
  api.backend.status = () => status;
}

function shown({ Status, ManagerStatus }: Json): readonly unknown[] {
  const { Leader, Reachability } = ManagerStatus ?? {};
  return [Status?.["State"], Status?.["Message"], Leader, Reachability];
}

test("without a leader no node is ready, and only managers in reach are reachable", async () => {
  const managerStatus = { leader: false, reachability: "reachable", addr: "" } as const;
  await api.backend.store.update((tx) => {
    tx.put("node", makeNode({ id: "x", role: "manager", managerStatus }));
    tx.put("node", makeNode({ id: "y", state: "down" }));
  });
  report({ outdated: { warning, withoutLeader: { reachable: ["x"] } } });
  const formerLeader = ["unknown", "no leader", undefined, "unreachable"];
  assert.deepEqual((await api.list("/nodes")).map(shown), [
    formerLeader,
    ["unknown", "no leader", undefined, "reachable"],
    ["down", "no leader", undefined, undefined],
  ]);
  assert.deepEqual(shown(await api.get(`/nodes/${NODE_ID}`)), formerLeader);
});

test("a manager that is behind says so in its nodes, and once in Weft's commands", async (t) => {
  report({ outdated: { warning } });
  assert.deepEqual((await api.list("/nodes")).map(shown), [
    ["ready", "no leader", true, "reachable"],
  ]);
  const printed: unknown[] = [];
  t.mock.method(process.stderr, "write", (text: unknown) => printed.push(text) > 0);
  for (const path of ["/services", "/tasks"]) await askDaemon(api.host, path);
  assert.deepEqual(printed, ["weft: warning: no leader: start it\n"]);
});

test("errors name a full disk in place of the missing leader or store", async () => {
  api.backend.store.update = () => Promise.reject(new NoMajorityError(NO_LEADER_MESSAGE));
  const write = { method: "POST", body: JSON.stringify({ Name: "c1", Data: "eA==" }) };
  assert.deepEqual(await api.refusal("/configs/create", write), [503, NO_LEADER_MESSAGE]);
  report({ diskProblem: DISK });
  assert.match((await api.refusal("/configs/create", write))[1], /no leader, and the disk of this/);
  api.backend.manager = () => undefined;
  assert.match((await api.refusal("/services"))[1], /being prepared .* the disk of this/);
});
