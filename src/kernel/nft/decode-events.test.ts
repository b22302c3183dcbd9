import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { attribute, networkU32, request } from "../netlink/message.ts";
import { type NftEvent, nftEventsIn } from "./decode-events.ts";

const [INET, IP6] = [1, 10];
const text = (type: number, value: string) => attribute(type, Buffer.from(`${value}\0`));
const message = (type: number, family: number, ...attributes: Buffer[]) =>
  request(0xa00 + type, 0, 0, [Buffer.from([family, 0, 0, 0]), ...attributes]);
const decoded = (...messages: Buffer[]) => [...nftEventsIn(Buffer.concat(messages))];

const table = "inet weft";
const WEFT = text(1, "weft");
const HANDLE = attribute(2, Buffer.alloc(8));
const KNOWN: readonly (readonly [Buffer, NftEvent])[] = [
  [message(0, INET, WEFT), { kind: "table", table, isDeleted: false }],
  ...[2, 26].map((type): [Buffer, NftEvent] => [
    message(type, INET, WEFT),
    { kind: "table", table, isDeleted: true },
  ]),
  ...[3, 5, 27].map((type): [Buffer, NftEvent] => [
    message(type, INET, WEFT, HANDLE, text(3, "opening")),
    { kind: "chain", table, chain: "opening" },
  ]),
  ...[6, 8, 28].map((type): [Buffer, NftEvent] => [
    message(type, IP6, text(1, "filter"), text(2, "FORWARD")),
    { kind: "chain", table: "ip6 filter", chain: "FORWARD" },
  ]),
  ...[9, 11, 12, 14, 18, 20, 22, 24, 29, 30, 31, 32].map((type): [Buffer, NftEvent] => [
    message(type, INET, WEFT, text(2, "peers")),
    { kind: "object", table },
  ]),
  [message(15, 0, networkU32(1, 2 ** 31 + 5)), { kind: "generation", generation: 2 ** 31 + 5 }],
];
const ALL = Buffer.concat(KNOWN.map(([bytes]) => bytes));
const EVENTS = KNOWN.map(([, event]) => event);

describe("the events of nftables", () => {
  it("are found in one datagram, also the deletions by `nft destroy`", () => {
    assert.deepEqual(decoded(ALL), EVENTS);
  });

  it("follow a message that is unknown or incomplete", () => {
    const others = {
      trace: message(17, INET, WEFT),
      family: message(2, 99, WEFT),
      subsystem: request(0x102, 0, 0, [Buffer.from([INET, 0, 0, 0]), WEFT]),
      empty: request(0xa02, 0, 0, []),
      noTable: message(2, INET),
      noChain: message(6, INET, WEFT),
      shortNumber: message(15, 0, attribute(1, Buffer.alloc(2))),
    };
    for (const [what, other] of Object.entries(others))
      assert.deepEqual(decoded(other, ALL), EVENTS, what);
  });

  it("end with the last whole message of a datagram that is cut", () => {
    let start = 0;
    for (const [whole, [bytes]] of KNOWN.entries()) {
      for (let length = start; length < start + bytes.length; length++)
        assert.deepEqual(
          decoded(ALL.subarray(0, length)),
          EVENTS.slice(0, whole),
          `${length} bytes`,
        );
      start += bytes.length;
    }
  });

  it("survive any damage to the bytes of the message before them", async () => {
    const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 6 });
    await fc.assert(
      fc.property(fc.constantFrom(...KNOWN), damage, ([whole], changes) => {
        const bytes = Buffer.from(whole);
        for (const [at, value] of changes) bytes[at % bytes.length] = value;
        assert.ok(decoded(bytes).length <= 1);
        // With its length restored, the next message is found.
        whole.copy(bytes, 0, 0, 4);
        assert.deepEqual(decoded(bytes, ALL).slice(-EVENTS.length), EVENTS);
      }),
      { numRuns: 2_000 },
    );
  });
});
