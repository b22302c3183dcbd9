import assert from "node:assert/strict";
import { it } from "node:test";
import { makeNode, makeService, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { NODE_ID } from "../../testing/fake-manager.ts";
import { testApi, textOf } from "../../testing/test-api.ts";
import { overviewOf } from "./overview.ts";
import type { WhyAnswer } from "./why-answer.ts";

const api = testApi();

it("shows a failed task's log to users of a manager, and not in the overview", async () => {
  const task = { restartPolicy: { condition: "none" } } as const;
  await api.put(makeService({ id: "s1", name: "web", task }));
  const status = { findings: { logLines: ["password: sesame"] } };
  const ended = { state: "failed", desiredState: "shutdown", status } as const;
  await api.backend.store.update((tx) =>
    tx.put("task", makeTask({ id: "t1", serviceID: "s1", nodeID: NODE_ID, spec: task, ...ended })),
  );
  const cause = (await api.get("/weft/why?service=web"))["Services"]?.["0"]?.["Causes"]?.["0"];
  assert.equal(textOf(cause?.["Where"]), "web.1 on n1");
  assert.deepEqual(cause?.["Output"], { Of: "log of web.1", Lines: ["password: sesame"] });
  const overview = overviewOf(api.backend.store.view(), new Map(), Date.parse("2100-01-01"));
  assert.equal(overview.Services[0]?.Condition, "failing");
  assert.equal(overview.Tasks[0]?.ID, "t1", "an old task stays while a cause names it");
  assert.doesNotMatch(JSON.stringify(overview), /sesame/);
});

it("shows a manager's warnings with its node", async (t) => {
  const status = { ...api.backend.status(), warnings: [{ problem: "full", fix: "make room" }] };
  t.mock.method(api.backend, "status", () => status);
  const cause = (await api.get("/weft/why"))["Nodes"]?.["0"]?.["Causes"]?.["0"];
  assert.partialDeepStrictEqual(cause, { Problem: "full", Fix: "Make room." });
});

it("shows an unreachable manager as a problem, also if its node is ready", async () => {
  const managerStatus = { leader: false, reachability: "unreachable", addr: "n2:2377" } as const;
  const fixesOf = async (init: Parameters<typeof makeNode>[0]) => {
    await api.backend.store.update((tx) => tx.put("node", makeNode({ id: "m2", ...init })));
    const { Nodes } = (await api.get("/weft/why")) as unknown as WhyAnswer;
    const causes = Nodes.flatMap(({ ID, Causes }) => (ID === "m2" ? Causes : []));
    return causes.flatMap(({ Kind, Fix }) => (Kind === "manager" ? Fix : [])).join();
  };
  assert.match(
    await fixesOf({ role: "manager", managerStatus }),
    /the load, the disk.*'docker info'/,
  );
  assert.match(await fixesOf({ role: "manager", managerStatus, state: "down" }), /node demote m2/);
  assert.equal(await fixesOf({ role: "worker", managerStatus }), "");
  await api.backend.store.update((tx) => tx.delete("node", "m2"));
});

it("takes a name for its service and its stack, then for a node, then for the prefix of an ID", async () => {
  const inStack = (stack: string) => ({ labels: { "com.docker.stack.namespace": stack } });
  await api.put(makeService({ id: "db1", name: "shop" }));
  await api.put(makeService({ id: "n1x", name: "shop_web", spec: inStack("shop") }));
  await api.put(makeService({ id: "s3", name: "db_main", spec: inStack("db") }));
  const expected = {
    "name=shop": "shop,shop_web",
    "service=shop": "shop",
    "name=db": "db_main",
    "name=db1": "shop",
    "name=n1": "n1",
  };
  for (const [query, names] of Object.entries(expected)) {
    const { Services, Nodes } = (await api.get(`/weft/why?${query}`)) as unknown as WhyAnswer;
    assert.equal(
      [...Services.map(({ Name }) => Name), ...Nodes.map(({ Hostname }) => Hostname)].join(),
      names,
    );
  }
  assert.equal((await api.refusal("/weft/why?name="))[0], 404);
});

it("says what it has looked for under an unknown name", async () => {
  assert.deepEqual(await api.refusal("/weft/why?name=n7"), [
    404,
    "node, stack or service n7 not found. Did you mean 'n1'?",
  ]);
  assert.deepEqual(await api.refusal("/weft/why?service=n7"), [404, "service n7 not found"]);
});
