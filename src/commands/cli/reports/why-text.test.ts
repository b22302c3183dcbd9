import assert from "node:assert/strict";
import { test } from "node:test";
import type {
  WhyAnswer,
  WhyCause,
  WhyService,
} from "../../../daemon/api/weft/reports/why-answer.ts";
import { describeCluster, exitStatusOf } from "./why-text.ts";

const CRASH: WhyCause = {
  Kind: "crash",
  Severity: "failing",
  Problem: "the program exits with status 1",
  Fix: "Read its log.",
  TaskIDs: [],
  NodeIDs: [],
  Ports: [],
  Where: "db.1 on n2",
  Output: { Of: "log of db.1", Lines: ["no\u001b[2Jpassword"] },
};
const WELL: WhyService = {
  ID: "",
  Name: "web",
  Condition: "healthy",
  Summary: "1 of 1 task running",
  Restarts: 0,
  Deploy: "done",
  Causes: [],
};
const BROKEN: WhyService = {
  ...WELL,
  Name: "db",
  Condition: "failing",
  Restarts: 2,
  Causes: [CRASH],
};

function answer(...services: readonly WhyService[]): WhyAnswer {
  return { Services: services, Nodes: [], Outdated: false };
}

test("services with problems are described, and the others are counted", () => {
  assert.deepEqual(describeCluster(answer(BROKEN, WELL)), [
    "db is failing: 1 of 1 task running, 2 restarts",
    "",
    "  Problem: the program exits with status 1",
    "  Tasks:   db.1 on n2",
    "  Output:  log of db.1",
    "           | no [2Jpassword",
    "  Fix:     Read its log.",
    "",
    "No problem in 1 other service.",
  ]);
  assert.deepEqual(describeCluster(answer(WELL, WELL)), [
    "No problem in the nodes and 2 services.",
  ]);
});

test("held services are named, because a forgotten hold means no site or no backups", () => {
  const held = (Name: string) => ({ ...WELL, Name, Condition: "held" }) as const;
  const line = "Held by the label weft.hold: app, backup";
  assert.deepEqual(describeCluster(answer(held("app"), held("backup"), WELL)), [
    "No problem in the nodes and 3 services.",
    line,
  ]);
  assert.equal(describeCluster(answer(held("app"), held("backup"), BROKEN)).at(-1), line);
});

test("the cluster's remarks are shown also if no service is well", () => {
  const lines = describeCluster({ ...answer(BROKEN), Remarks: ["ingress is not encrypted"] });
  assert.match(lines.at(-1) ?? "", /ingress is not encrypted/);
});

test("the exit status tells well, wrong, unknown and starting apart", () => {
  const starting = { ...WELL, Condition: "starting" } as const;
  const answers = [
    answer(WELL),
    answer(starting, BROKEN),
    { ...answer(WELL), Nodes: [{ ID: "", Hostname: "n2", Causes: [CRASH] }] },
    { ...answer(WELL), Outdated: true },
    answer(WELL, starting),
  ];
  assert.deepEqual(answers.map(exitStatusOf), [0, 1, 1, 3, 4]);
});
