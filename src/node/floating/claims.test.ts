import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { FLOATING_ADDRESSES_MAX } from "../../shared/cluster/labels/floating-values.ts";
import { EndpointBook } from "../gossip/endpoint-book.ts";
import { decodeClaims, encodeClaims, type NodeClaims } from "./claims.ts";

const CLAIMS: NodeClaims = {
  links: [{ address: "fd00:99::101/64", mac: "02:00:0a:00:00:01" }],
  terms: new Map([
    ["192.168.99.50", 0],
    ["fd00:99::50", 70_000],
  ]),
  handovers: [{ address: "192.168.99.50", from: 1, to: 2 }],
  failed: ["192.168.99.51"],
  obstacles: new Map([["fd00:99::50", { ports: 2, isTotal: true, reason: "no proxy" }]]),
  isReady: true,
  isLeaving: false,
  hasProgram: true,
};

test("claims reach another node with its announcement, and leave the digests' hash alone", () => {
  const [own, other] = [new EndpointBook("n1", 1), new EndpointBook("n2", 1)];
  other.setNodes(["n1"]);
  own.setClaims(encodeClaims(CLAIMS));
  assert.deepEqual(other.compare("n1", own.digest()), { lag: 1, agrees: true });
  other.learn(own.state(), 1);
  assert.deepEqual(decodeClaims(other.claimsOf("n1") as Buffer), CLAIMS);
  other.learn(own.setClaims(undefined) as Buffer, 1);
  assert.equal(other.claimsOf("n1"), undefined);
});

test("a node's claims on all IPv4 addresses fit into a packet", () => {
  const all = Array.from({ length: FLOATING_ADDRESSES_MAX }, (_, at) => `10.0.0.${at}`);
  const terms = new Map(all.map((address) => [address, 100]));
  assert.ok(new EndpointBook("n1", 1).setClaims(encodeClaims({ ...CLAIMS, terms })));
});

test("the reason of an obstacle arrives as one short line", () => {
  const obstacle = { ports: 1, isTotal: false, reason: `a\n${"b".repeat(999)}` };
  const bytes = encodeClaims({ ...CLAIMS, obstacles: new Map([["10.0.0.1", obstacle]]) });
  assert.equal(decodeClaims(bytes)?.obstacles.get("10.0.0.1")?.reason, `a ${"b".repeat(158)}`);
});

test("damaged claims are ignored or valid", async () => {
  const bytes = encodeClaims(CLAIMS);
  const change = fc.tuple(fc.nat(bytes.length - 1), fc.nat(255));
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 3 }), (changes) => {
      const damaged = Buffer.from(bytes);
      for (const [at, value] of changes) damaged[at] = value;
      const claims = decodeClaims(damaged);
      if (claims !== undefined) assert.deepEqual(decodeClaims(encodeClaims(claims)), claims);
    }),
  );
});
