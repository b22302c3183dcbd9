import assert from "node:assert/strict";
import { it } from "node:test";
import { makeFlow } from "../../../kernel/conntrack/testing/make-flow.ts";
import { desired } from "../desired/desired.ts";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { kernelMesh } from "./inspect.ts";

const FLOWS = [
  makeFlow(),
  makeFlow({ state: "CLOSE_WAIT", leftS: 3_599 }),
  makeFlow({ state: "TIME_WAIT", leftS: 100 }),
  makeFlow({ state: "FIN_WAIT", leftS: 119 }),
  makeFlow({ state: "FIN_WAIT", leftS: 9 }),
  makeFlow({ state: "SYN_RECV", leftS: 59, isAssured: false }),
  makeFlow({ leftS: 9 }),
];

it("has the live endpoints of each port, all routed endpoints, and their connections", () => {
  const endpoints = [
    makeEndpoint({ address: "10.255.0.9", nodeIndex: 2 }),
    makeEndpoint({ address: "10.255.0.10", nodeIndex: 2, state: "draining" }),
  ];
  const view = makeView({ services: [makeService(8080, { endpoints })] });
  const { ports, routed, connections, revision } = kernelMesh(
    7,
    desired(view, makeFacts(view)),
    FLOWS,
  );
  assert.equal(revision, 7);
  assert.deepEqual(ports[0], { protocol: "tcp", publishedPort: 8080, live: ["10.255.0.9"] });
  assert.deepEqual([...routed].sort(), ["10.255.0.10", "10.255.0.9"]);
  assert.deepEqual(connections, { "10.255.0.9": 3 });
});
