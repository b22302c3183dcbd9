import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NftChange } from "../../../kernel/nft/decode-events.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import { effectOf, PendingEvents, SETTLE_MS } from "./kernel-events.ts";

const tableOf = (table: string, isDeleted: boolean) =>
  ({ kind: "table", table, isDeleted }) as const;
const chainOf = (table: string, chain: string) => ({ kind: "chain", table, chain }) as const;
const objectOf = (table: string) => ({ kind: "object", table }) as const;

const CHANGES: readonly (readonly [NftChange, ReturnType<typeof effectOf>])[] = [
  [tableOf("inet weft", true), "lost"],
  [tableOf("inet weft_overlay", true), "lost"],
  // It may have become dormant.
  [tableOf("inet weft", false), "changed"],
  [tableOf("inet weft2", true), undefined],
  [tableOf("ip weft", true), undefined],
  [objectOf("inet weft"), "changed"],
  [objectOf("inet weft_overlay"), "changed"],
  [chainOf("inet weft", "nat_prerouting"), "changed"],
  [chainOf("ip filter", "FORWARD"), "changed"],
  [chainOf("ip filter", "WEFT-FORWARD"), "changed"],
  [chainOf("ip6 filter", "INPUT"), "changed"],
  [chainOf("ip6 filter", "DOCKER-USER"), "changed"],
  // Engine 28 has made a new bridge.
  [chainOf("ip filter", "DOCKER-BRIDGE"), "changed"],
  [chainOf("ip filter", "f2b-sshd"), undefined],
  [chainOf("ip nat", "DOCKER-OUTPUT"), undefined],
  [tableOf("inet firewalld", true), "changed"],
  [tableOf("inet firewalld", false), "changed"],
  [chainOf("inet firewalld", "filter_INPUT"), undefined],
  [objectOf("ip crowdsec"), undefined],
];

describe("a change of nftables", () => {
  for (const [change, effect] of CHANGES) {
    it(`${Object.values(change).join(", ")}: ${effect ?? "ignored"}`, () =>
      assert.equal(effectOf(change), effect));
  }
});

describe("pending events", () => {
  const FOREIGN = { isOwn: false, isDeleted: false };
  const neighbour = {
    kind: "neighbour",
    device: "weft0",
    address: "10.255.0.3",
    mac: undefined,
    isPermanent: true,
    ...FOREIGN,
  } as const;
  const address = {
    kind: "address",
    device: "weft0",
    address: "10.255.0.2/32",
    ...FOREIGN,
  } as const;
  const dueOf = (...events: readonly NetworkEvent[]) => {
    const pending = new PendingEvents();
    for (const event of events) pending.add(event, 0);
    return pending.takeDue(0);
  };

  it("leave out this process' own changes, and the neighbours of other links", () => {
    assert.deepEqual(dueOf({ ...neighbour, isOwn: true }, { ...neighbour, device: "eth0" }), []);
  });

  it("keep a tunnel's forwarding entry when the kernel repeats it without its host", () => {
    const mac = "02:42:0a:ff:00:03";
    const entry = { device: "weft0", mac, isStatic: false, master: undefined, to: undefined };
    const bare = { kind: "fdb", ...entry, ...FOREIGN } as const;
    const added = { ...bare, to: "192.0.2.2" };
    assert.deepEqual(dueOf(added, bare), [added]);
    const deleted = { ...added, isDeleted: true };
    assert.deepEqual(dueOf(added, bare, deleted, { ...bare, isDeleted: true }), [deleted]);
    const ofBridge = { ...bare, device: "wx001001", master: "wb001001" };
    assert.deepEqual(dueOf(ofBridge), [ofBridge]);
  });

  it("keep only the last event about a neighbour", () => {
    assert.deepEqual(dueOf({ ...neighbour, isDeleted: true }, neighbour), [neighbour]);
  });

  it("keep the loss of an address that has come back", () => {
    const lost = { ...address, isDeleted: true };
    assert.deepEqual(dueOf(lost, address), [lost, address]);
  });

  it("keep a transaction whose last event does not come", () => {
    const pending = new PendingEvents();
    pending.addRuleChange(0);
    assert.deepEqual(pending.takeDue(0), []);
    assert.deepEqual(pending.takeDue(SETTLE_MS), [{ kind: "rules", generation: undefined }]);
  });
});
