import assert from "node:assert/strict";
import { test } from "node:test";
import { describeHost } from "../../../daemon/testing/loopback-cluster.ts";
import { decodeHostTrace } from "./host-trace.ts";
import { decodeKernelMesh } from "./kernel-mesh.ts";
import { decodeDescription, encodeDescription } from "./objects.ts";

test("of a host's addresses only addresses come through: they become part of every node's rules", () => {
  const addresses = [
    "192.168.99.7",
    "10.0.0.1 } ; flush ruleset #",
    "fd00::7",
    "10.0.0.1\n",
    "fe80::1%eth0",
    "",
  ];
  const bytes = encodeDescription({ ...describeHost("n1"), addresses });
  assert.deepEqual(decodeDescription(bytes).addresses, ["192.168.99.7", "fd00::7"]);
});

test("an address arrives in the kernel's spelling: any other would be repaired on every node for ever", () => {
  const addresses = ["FD00:0::0007", "fd00::7", "::ffff:10.0.0.7", "::0a00:7"];
  const bytes = encodeDescription({ ...describeHost("n1"), addresses });
  assert.deepEqual(decodeDescription(bytes).addresses, ["fd00::7", "10.0.0.7", "::10.0.0.7"]);
});

test("one node's text cannot keep Docker's clients from reading the others", () => {
  const host = describeHost("n1");
  const tlsInfo = { trustRoot: "", certIssuerSubject: "MA==", certIssuerPublicKey: "" };
  const decode = (lie: object) => decodeDescription(encodeDescription({ ...host, ...lie }));
  assert.deepEqual(decode({ tlsInfo }), { ...host, tlsInfo });
  for (const lie of [
    { resources: { nanoCPUs: 0.5 } },
    { resources: { memoryBytes: 1e300 } },
    { resources: [] },
    { tlsInfo: { ...tlsInfo, certIssuerSubject: "no bytes!" } },
  ])
    assert.throws(() => decode(lie), { message: /^malformed message: (resources|tlsInfo)/ });
  assert.equal(decode({ hostname: "n1\u001b[A\u009b2Kn2" }).hostname, "n1 [A 2Kn2");
});

test("a description keeps every label, and loses unknown fields and an impossible MTU", () => {
  const host = describeHost("n1");
  const engine = { ...host.engine, labels: { prototype: "yes", constructor: "acme" } };
  const sent = { ...host, engine, uplinkMTU: 1, ofLaterVersion: true };
  assert.deepEqual(decodeDescription(encodeDescription(sent)), { ...host, engine });
});

test("invalid JSON from a node is refused as a wrong message, for each kind of object", () => {
  const bytes = Buffer.from("{");
  for (const decode of [decodeDescription, decodeKernelMesh, decodeHostTrace]) {
    assert.throws(() => decode(bytes), { name: "InvalidParameterError", message: /not JSON/ });
  }
});
