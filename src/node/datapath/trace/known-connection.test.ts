import assert from "node:assert/strict";
import { test } from "node:test";
import { makeFlow } from "../../../kernel/conntrack/testing/make-flow.ts";
import type { TraceQuestion } from "../../../shared/mesh/trace-result.ts";
import { knownConnections } from "./known-connection.ts";

const QUESTION: TraceQuestion = {
  from: { kind: "uplink" },
  source: "192.0.2.1",
  destination: "192.168.99.100",
  protocol: "tcp",
  port: 8080,
  clientPort: 4000,
};

test("only the connections of the client's port are known, with the address that answers", () => {
  const flows = [
    makeFlow(),
    makeFlow({ client: { address: "192.0.2.1", port: 4001 } }),
    makeFlow({ client: { address: "192.0.2.2", port: 4000 } }),
    makeFlow({ server: { address: "192.168.99.100", port: 8081 } }),
    makeFlow({ server: { address: "192.168.99.101", port: 8080 } }),
  ];
  assert.deepEqual(knownConnections(QUESTION, flows), [
    { state: "ESTABLISHED", to: "10.255.0.9:80" },
  ]);
});

test("a UDP flow is answered or not, and an IPv6 address may be written in any form", () => {
  const question = { ...QUESTION, source: "2001:DB8:0::1", protocol: "udp" } as const;
  const client = { address: "2001:db8::1", port: 4000 };
  const flows = [false, true].map((isAnswered) =>
    makeFlow({ client, state: undefined, isAnswered }),
  );
  assert.deepEqual(
    knownConnections(question, flows).map(({ state }) => state),
    ["unanswered", "answered"],
  );
});
