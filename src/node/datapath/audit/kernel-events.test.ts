import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import { PendingEvents, parseRulesLine, type RulesLine, SETTLE_MS } from "./kernel-events.ts";

const RULES: readonly (readonly [string, RulesLine["kind"] | undefined])[] = [
  ["delete table inet weft", "lost"],
  ["delete table inet weft2", undefined],
  ["delete element inet weft reserved_ports { tcp . 80 }", "changed"],
  ["add element inet weft peers { 192.168.99.200 }", "changed"],
  ["delete chain inet weft nat_prerouting", "changed"],
  ["insert rule ip filter DOCKER-USER counter packets 0 bytes 0 return", "changed"],
  [
    "add chain ip filter FORWARD { type filter hook forward priority filter; policy drop; }",
    "changed",
  ],
  ["delete table inet firewalld", "changed"],
  ["delete table inet weft_overlay", "lost"],
  ["delete element inet weft_overlay vnis { 4097 }", "changed"],
  ["insert rule ip6 filter DOCKER-USER return", "changed"],
  // Engine 28 has made a new bridge.
  ['add rule ip filter DOCKER-BRIDGE oifname "br-1f" counter jump DOCKER', "changed"],
  ["add rule inet firewalld filter_INPUT drop", undefined],
  ["# ERROR: We lost some netlink events!", "gap"],
  ["# new generation 9 by process 28411 (nft)", "generation"],
  ["add rule ip nat DOCKER iifname != docker0 tcp dport 80 dnat to 172.17.0.2:80", undefined],
  ["add element inet user blocked { 10.0.0.1 }", undefined],
];

describe("a line of nft monitor", () => {
  for (const [line, kind] of RULES) it(line, () => assert.equal(parseRulesLine(line)?.kind, kind));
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

  it("keep only the last event about a neighbour", () => {
    assert.deepEqual(dueOf({ ...neighbour, isDeleted: true }, neighbour), [neighbour]);
  });

  it("keep the loss of an address that has come back", () => {
    const lost = { ...address, isDeleted: true };
    assert.deepEqual(dueOf(lost, address), [lost, address]);
  });

  it("keep a transaction whose last line does not come", () => {
    const pending = new PendingEvents();
    pending.addRuleChange(0);
    assert.deepEqual(pending.takeDue(0), []);
    assert.deepEqual(pending.takeDue(SETTLE_MS), [{ kind: "rules", generation: undefined }]);
  });
});
