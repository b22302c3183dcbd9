import assert from "node:assert/strict";
import { test } from "node:test";
import type { MeshAnswer } from "../../../daemon/api/weft/mesh/mesh-answer.ts";
import { describeMesh, describeService } from "./mesh-table.ts";

const ANSWER: MeshAnswer = {
  Revision: 12,
  Nodes: [
    { ID: "a", Hostname: "n1", Answered: true, Revision: 12 },
    { ID: "b", Hostname: "n2", Answered: true, Revision: 9 },
    { ID: "c", Hostname: "n3", Answered: false, Revision: 0 },
  ],
  Services: [
    {
      ID: "s",
      Name: "web",
      Ports: [
        {
          Protocol: "tcp",
          PublishedPort: 8080,
          TargetPort: 80,
          Endpoints: [
            {
              TaskID: "t1",
              Slot: 1,
              Address: "10.255.0.9",
              NodeID: "a",
              Wanted: "draining",
              Kernels: {
                a: { State: "draining", Connections: 3 },
                b: { State: "live", Connections: 0 },
              },
            },
          ],
        },
      ],
    },
  ],
};

test("one line for each port and node, with the kernel's revision", () => {
  assert.deepEqual(describeMesh(ANSWER), [
    "SERVICE   PORT           NODE   LIVE   DRAINING   HIDDEN   CONNECTIONS   KERNEL",
    "web       8080->80/tcp   n1     0      1          0        3             up to date",
    "web       8080->80/tcp   n2     1      0          0        0             at revision 9 of 12",
    "web       8080->80/tcp   n3     ?      ?          ?        ?             does not answer",
  ]);
});

test("a port that a node does not answer, with the reason", () => {
  const [n1, n2, ...others] = ANSWER.Nodes;
  assert.ok(n1 && n2);
  const Unanswered = [{ Protocol: "tcp", PublishedPort: 8080, Reason: "address already in use" }];
  const answer = { ...ANSWER, Nodes: [n1, { ...n2, Unanswered }, ...others] };
  const why = "n2 does not answer port 8080/tcp: address already in use";
  const lines = describeMesh(answer);
  assert.match(lines[2] ?? "", /n2 {5}- {6}- {10}- {8}-/);
  assert.equal(lines.at(-1), why);
  const service = describeService(answer);
  assert.match(service[1] ?? "", /not answered/);
  assert.equal(service.at(-1), why);
});

test("nodes that answer only at some of their addresses", () => {
  const [first, ...others] = ANSWER.Nodes;
  assert.ok(first);
  const PublishDefault = ["192.168.99.0/24", "127.0.0.0/8"];
  const answer = { ...ANSWER, Nodes: [{ ...first, PublishDefault }, ...others] };
  assert.deepEqual(describeMesh(answer).slice(4), [
    "",
    "n1 answers only at its addresses in 192.168.99.0/24, 127.0.0.0/8, unless a service's labels override that",
  ]);
});

test("interfaces that limit a node, and ports that it does not answer", () => {
  const [first, ...others] = ANSWER.Nodes;
  assert.ok(first);
  const limits = {
    PublishDefault: ["10.0.0.0/8", "eth1"],
    Unanswered: [{ Protocol: "tcp", PublishedPort: 80, Reason: "no interface eth1" }],
  };
  const answer = { ...ANSWER, Nodes: [{ ...first, ...limits }, ...others] };
  assert.deepEqual(describeMesh(answer).slice(-2), [
    "n1 answers only at its addresses in 10.0.0.0/8 and those of eth1, unless a service's labels override that",
    "n1 does not answer port 80/tcp: no interface eth1",
  ]);
});

test("one line for each endpoint of a service", () => {
  assert.deepEqual(describeService(ANSWER).slice(0, 2), [
    "TASK    PORT           ADDRESS      RUNS ON   WANTED     n1                 n2     n3",
    "web.1   8080->80/tcp   10.255.0.9   n1        draining   draining, 3 conn   live   ?",
  ]);
});

test("an empty table has a reason instead", () => {
  const [web] = ANSWER.Services;
  assert.ok(web);
  const withPorts = (Ports: typeof web.Ports) => ({ ...ANSWER, Services: [{ ...web, Ports }] });
  const idle = withPorts(web.Ports.map((port) => ({ ...port, Endpoints: [] })));
  assert.equal(describeMesh(withPorts([]))[0], "no service publishes a port in the mesh");
  assert.equal(describeService(withPorts([]))[0], "the service publishes no port in the mesh");
  assert.equal(describeService(idle)[0], "the service has no running task in the mesh");
});

test("a cause replaces the line about a port that a node does not answer", () => {
  const [n1 = assert.fail(), web = assert.fail()] = [ANSWER.Nodes[0], ANSWER.Services[0]] as const;
  const Unanswered = [{ Protocol: "tcp", PublishedPort: 8080, Reason: "address already in use" }];
  const texts = { Problem: "port 8080/tcp is in use", Fix: "Stop it." };
  const about = { TaskIDs: [], NodeIDs: ["a"], Ports: ["tcp/8080"] };
  const Causes = [{ Kind: "port-conflict", Severity: "failing", ...texts, ...about }] as const;
  const answer = { ...ANSWER, Nodes: [{ ...n1, Unanswered }], Services: [{ ...web, Causes }] };
  assert.deepEqual(describeMesh(answer).slice(2), [
    "",
    "service web",
    "  Problem: port 8080/tcp is in use",
    "  Fix:     Stop it.",
  ]);
});

test("a node that answers alone shows only its own kernel, and says so", () => {
  const lines = describeMesh({ ...ANSWER, Local: true });
  assert.doesNotMatch(lines.join(), /n3/);
  assert.match(lines.at(-1) ?? "", /^no manager answers, so this shows only this node's kernel/);
});
