import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  advertisement,
  arpAnnouncement,
  arpProbe,
  sightingInARP,
  sightingInICMPv6,
  solicitation,
  solicitedNodes,
} from "./neighbour-packets.ts";

const mac = "02:00:0a:00:00:01";

test("an announcement is a sighting of its address, and a probe is none", () => {
  const [address, address6] = ["192.168.99.50", "fd00:99::1:2:3"];
  assert.deepEqual(sightingInARP(arpAnnouncement(mac, address)), { address, mac });
  assert.deepEqual(sightingInARP(arpProbe(mac, address)), { address: "0.0.0.0", mac });
  assert.deepEqual(sightingInICMPv6(advertisement(mac, address6)), { address: address6, mac });
  assert.equal(sightingInICMPv6(solicitation(mac, address6)), undefined);
  assert.equal(solicitedNodes(address6), "ff02::1:ff02:0003");
});

test("any packet gives a whole sighting or none", async () => {
  const starts = [arpProbe(mac, "10.0.0.1"), advertisement(mac, "fd00::1")];
  await fc.assert(
    fc.property(fc.constantFrom(...starts), fc.nat(32), fc.uint8Array(), (start, length, rest) => {
      const packet = Buffer.concat([start.subarray(0, length), rest]);
      const found = [sightingInARP(packet), sightingInICMPv6(packet)];
      return found.every(
        (one) => one === undefined || (one.address !== "" && one.mac.length === 17),
      );
    }),
  );
});
