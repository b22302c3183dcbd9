import assert from "node:assert/strict";
import { test } from "node:test";
import { describeOffload, describeTrace } from "./trace-text.ts";

test("one line for each step, with differences and notes", () => {
  const lines = describeTrace({
    Client: "192.168.99.200",
    Entry: "n1",
    Destination: "192.168.99.100",
    Port: 8080,
    Protocol: "tcp",
    Notes: ["n1 has reserved port 8080/tcp"],
    Ways: [
      {
        OneOf: 2,
        Hops: [
          {
            NodeID: "a",
            Hostname: "n1",
            Steps: ["forwarded to 10.255.0.9:80"],
            Wanted: ["forwarded to 10.255.0.8:80"],
            Notes: ["its kernel is at revision 3 of 4"],
          },
        ],
        End: { Kind: "task", Why: "task web.1 at 10.255.0.9:80 sees the client 192.168.99.200" },
      },
      { OneOf: 1, Hops: [], End: { Kind: "silent", Why: "n1 does not answer" } },
    ],
  });
  assert.deepEqual(lines, [
    "192.168.99.200 -> 192.168.99.100:8080/tcp (n1)",
    "  n1 has reserved port 8080/tcp",
    "",
    "1 of 2 connections",
    "  n1: forwarded to 10.255.0.9:80",
    "  n1 should: forwarded to 10.255.0.8:80",
    "  n1: note: its kernel is at revision 3 of 4",
    "  served: task web.1 at 10.255.0.9:80 sees the client 192.168.99.200",
    "",
    "all connections",
    "  silent: n1 does not answer",
  ]);
});

test("the counters of flow offload have their meaning, if this version knows it", () => {
  const answer = {
    Client: "192.168.99.200",
    Entry: "n1",
    Destination: "192.168.99.100",
    Port: 8080,
    Protocol: "tcp",
    Notes: [],
    Ways: [],
  };
  const node = { NodeID: "a", Hostname: "n1", Path: "ports" };
  const Offload = [
    { ...node, Reason: "mtu", Packets: 3 },
    { ...node, Reason: "newer", Packets: 4 },
  ];
  assert.deepEqual(describeOffload({ ...answer, Offload }).slice(2), [
    "  n1: ports: 3 mtu (longer than the next link's MTU)",
    "  n1: ports: 4 newer",
  ]);
  assert.match(describeOffload(answer).join(), /has counted no packets/);
});

test("links, marks and conntrack zones are shown only on request", () => {
  const Steps = [
    "to n2 by weft0",
    "conntrack zone 1, by the sender's MAC 02:42:0a:ff:00:02",
    "to task 10.255.0.9:80 by wv2a4f30d9e5d7, from 192.168.99.200",
    "its reply is marked 0x40010000 and goes back to n1 by weft0",
  ];
  const Hops = [{ NodeID: "a", Hostname: "n1", Steps, Notes: [] }];
  const Ways = [{ OneOf: 1, Hops, End: { Kind: "task", Why: "" } }] as const;
  const packet = { Client: "a", Entry: "n1", Destination: "10.0.0.1", Port: 80, Protocol: "tcp" };
  const steps = (isVerbose: boolean) =>
    describeTrace({ ...packet, Notes: [], Ways }, isVerbose).flatMap((line) =>
      line.split("  n1: ").slice(1),
    );
  assert.deepEqual(steps(false), [
    "to n2 through the tunnel",
    "to task 10.255.0.9:80, from 192.168.99.200",
  ]);
  assert.deepEqual(steps(true), Steps);
});
