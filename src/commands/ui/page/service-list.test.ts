import assert from "node:assert/strict";
import { test } from "node:test";
import { aCause, aNode, aService, aTask, stateWith } from "../testing/ui-objects.ts";
import { NO_USAGE } from "../ui-state.ts";
import { choiceOf, type ListChoice, queryOf } from "./list-choice.ts";
import { mappedNodes } from "./node-list.ts";
import { listedStacks, neighbourOf } from "./service-list.ts";

const at = (PublishedPort: number, Protocol = "tcp") => ({
  Ports: [{ Protocol, PublishedPort, TargetPort: 80, Mode: "ingress" }],
});

const STATE = {
  ...stateWith(
    aService("web10", { Stack: "shop", ...at(80), Restarts: 1 }),
    aService("web2", { Stack: "shop", ...at(8080), Condition: "failing" }),
    aService("db", { ...at(5432, "udp"), Update: { State: "updating", Message: "" } }),
    aService("graphs", { Stack: "monitoring", Image: "node:22", Restarts: 4 }),
    aNode("n1"),
    aNode("n10"),
    aNode("n2", { State: "down", Causes: [aCause("heartbeat failure")] }),
    aTask("a", { ServiceID: "db" }),
    aTask("b", { ServiceID: "web2", Slot: 3, NodeID: "n10" }),
    aTask("c", { ServiceID: "web10", State: "shutdown" }),
    aTask("d", { ServiceID: "graphs", State: "starting" }),
  ),
  openedAt: 0,
  rates: { "tcp/8080": [1, 10], "udp/5432": [9, 5] },
} as const;
const USAGE = { ...NO_USAGE, services: { web10: { CPUPercent: 3 }, db: { MemoryBytes: 5 } } };

function list(choice: Partial<ListChoice> = {}): string {
  return listedStacks(STATE, USAGE, { ...choiceOf(""), ...choice })
    .map(({ stack, services }) => `${stack}(${services.map(({ ID }) => ID).join(" ")})`)
    .join(" ");
}

test("the address keeps the list's choice, and has no default or unknown value", () => {
  const choice = { text: "a&b #", shown: "updating", sort: "CPU", folded: ["", "shop"] } as const;
  assert.deepEqual(choiceOf(queryOf(choice)), choice);
  assert.equal(queryOf(choiceOf("?show=some&sort=age")), "");
});

test("services are grouped by stack, and sorted as people count", () => {
  assert.equal(list(), "monitoring(graphs) shop(web2 web10) (db)");
});

test("in another order, a stack stands where its first service does", () => {
  assert.equal(list({ sort: "connections" }), "(db) shop(web2 web10) monitoring(graphs)");
  assert.equal(list({ sort: "traffic" }), "shop(web2 web10) (db) monitoring(graphs)");
  assert.equal(list({ sort: "restarts" }), "monitoring(graphs) shop(web10 web2) (db)");
  assert.equal(list({ sort: "CPU" }), "shop(web10 web2) monitoring(graphs) (db)");
  assert.equal(list({ sort: "memory" }), "(db) monitoring(graphs) shop(web2 web10)");
});

test("services are found by name, stack, image, port, node and state", () => {
  assert.equal(list({ text: "WEB :80" }), "shop(web2 web10)");
  assert.equal(list({ text: "monitor" }), "monitoring(graphs)");
  assert.equal(list({ text: "/udp" }), "(db)");
  assert.equal(list({ text: "node:n1" }), "monitoring(graphs) (db)");
  assert.equal(list({ text: "N1" }), "monitoring(graphs) (db)");
  assert.equal(list({ text: "web2.3" }), "shop(web2)");
  assert.equal(list({ text: "web2.3.b" }), "shop(web2)");
  assert.equal(list({ text: "node:22" }), "monitoring(graphs)");
  assert.equal(list({ shown: "with problems" }), "shop(web2)");
  assert.equal(list({ shown: "updating" }), "(db)");
});

test("nodes and tasks with problems come first, and only a search for a node hides others", () => {
  const map = (text: string) =>
    mappedNodes(STATE, text)
      .map(({ node, tasks }) => `${node.ID}(${tasks.map(({ id }) => id).join(" ")})`)
      .join(" ");
  assert.equal(map(""), "n2() n1(d a) n10(b)");
  assert.equal(map("web"), map(""));
  assert.equal(map("node:n1"), "n1(d a)");
});

test("the arrow keys begin at an end of the list, and stop at the other", () => {
  const ids = ["a", "b", "c"];
  const from = [undefined, "a", "c", "hidden"];
  assert.deepEqual(
    from.map((id) => neighbourOf(ids, id, 1)),
    ["a", "b", "c", "a"],
  );
  assert.deepEqual(
    from.map((id) => neighbourOf(ids, id, -1)),
    ["c", "a", "b", "c"],
  );
  assert.equal(neighbourOf([], "a", 1), undefined);
});
