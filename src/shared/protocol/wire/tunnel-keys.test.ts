import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import type { KeyedNode } from "../../mesh/tunnel-peers.ts";
import type { TunnelKeys } from "../assignment.ts";
import { TunnelKeysSchema } from "../gen/weft_pb.ts";
import { decodeTunnelKeys, encodeTunnelKeys } from "./tunnel-keys.ts";

const publicKey = fc
  .uint8Array({ minLength: 32, maxLength: 32 })
  .map((bytes) => Buffer.from(bytes).toString("base64"));
const node: fc.Arbitrary<KeyedNode> = fc.record({
  nodeID: fc.constantFrom("n1", "n2", "n3", "n4"),
  address: fc.constantFrom("192.168.99.100", "2001:db8::1"),
  keys: fc.array(fc.tuple(fc.nat(), publicKey), { maxLength: 2 }).map((keys) => new Map(keys)),
  sendsWith: fc.nat(),
  isDown: fc.boolean(),
});
const table = fc.record({
  generation: fc.nat(),
  port: fc.constant(4789),
  nodes: fc.array(node).map((nodes) => new Map(nodes.map((one) => [one.nodeID, { ...one }]))),
});

test("a node has the managers' table after each message", async () => {
  await fc.assert(
    fc.property(fc.array(table), (tables) => {
      let sent: TunnelKeys | undefined;
      let received: TunnelKeys | undefined;
      for (const next of tables) {
        for (const message of encodeTunnelKeys(sent, next)) {
          const bytes = toBinary(TunnelKeysSchema, message);
          received = decodeTunnelKeys(received, fromBinary(TunnelKeysSchema, bytes));
        }
        sent = next;
        assert.deepEqual(received, { ...next });
      }
    }),
  );
});

test("a large cluster's table is sent in parts", () => {
  const nodes = Array.from({ length: 10_000 }, (_, index): [string, KeyedNode] => {
    const nodeID = `n${index}`;
    return [nodeID, { nodeID, address: "10.0.0.1", keys: new Map(), sendsWith: 1, isDown: false }];
  });
  const keys = { generation: 1, port: 4789, nodes: new Map(nodes) };
  const messages = encodeTunnelKeys(undefined, keys);
  assert.deepEqual(
    messages.map(({ complete, putNodes }) => [complete, putNodes.length]),
    [
      [true, 4_096],
      [false, 4_096],
      [false, 1_808],
    ],
  );
});

test("a node with an invalid address or key is not encrypted to", () => {
  const [message] = encodeTunnelKeys(undefined, {
    generation: 1,
    port: 4789,
    nodes: new Map([
      ["n1", { nodeID: "n1", address: "nowhere", keys: new Map(), sendsWith: 0, isDown: false }],
      [
        "n2",
        {
          nodeID: "n2",
          address: "10.0.0.2",
          sendsWith: 0,
          isDown: false,
          keys: new Map([[1, "short"]]),
        },
      ],
    ]),
  });
  const { nodes } = decodeTunnelKeys(undefined, message ?? assert.fail());
  assert.deepEqual([...nodes.keys()], ["n2"]);
  assert.equal(nodes.get("n2")?.keys.size, 0);
});
