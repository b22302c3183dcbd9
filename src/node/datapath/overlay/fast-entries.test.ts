import assert from "node:assert/strict";
import { endianness } from "node:os";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import {
  anyNetworks,
  local,
  makeEndpoint,
  makeHost,
  makeNetwork,
  makeService,
} from "../testing/overlay-views.ts";
import { desiredLinks } from "./desired-links.ts";
import { fastNetworks } from "./fast-entries.ts";
import type { OverlayState } from "./overlay-state.ts";

const anyLinks = anyNetworks.map(({ host, local: networks }) => desiredLinks(host, networks));

function indexesOf(state: OverlayState): ReadonlyMap<string, number> {
  return new Map([...state.ports.keys()].map((name, at) => [name, 10 + at]));
}

function addressIn(key: string): string {
  return (key.slice(8, 20).match(/../g) ?? []).join(":");
}

function linkIn(value: string): number | undefined {
  return new Uint32Array(Uint8Array.from(Buffer.from(value, "hex")).buffer, 0, 1)[0];
}

describe("the entries of the fast path", () => {
  it("have each link's own address, and the way to each address", (context) => {
    if (endianness() !== "LE") context.skip("the bytes below are of little-endian machines");
    const endpoints = [makeEndpoint(11, 1), makeEndpoint(13, 2)];
    const network = makeNetwork(4097, { services: [makeService(["10.0.1.2"], endpoints)] });
    const links = desiredLinks(makeHost(), [local(network, 11)]);
    const indexes = new Map([
      ["wx001001", 20],
      ["wo409711", 21],
    ]);
    const entries = fastNetworks(links, indexes).get("wb001001");
    assert.deepEqual(
      entries?.ports,
      new Map([
        ["14000000", "01100000" + "000000000000" + "0100"],
        ["15000000", "01100000" + "02420a00010b" + "0000"],
      ]),
    );
    assert.deepEqual(
      entries?.exits,
      new Map([
        // By the tunnel with its MTU of 65535, to 192.168.99.101.
        ["01100000" + "02420a00010d" + "0000", "14000000" + "ffff" + "0000" + "c0a86365"],
        // By the container's link.
        ["01100000" + "02420a00010b" + "0000", "15000000" + "0000" + "0000" + "00000000"],
      ]),
    );
  });

  it("lead each address to the port that the bridge has for it", async () => {
    await fc.assert(
      fc.property(anyLinks, (links) => {
        const indexes = indexesOf(links);
        const found = [...fastNetworks(links, indexes)].flatMap(([bridge, { exits }]) =>
          [...exits].map(([key, value]) => `${bridge} ${addressIn(key)} ${linkIn(value)}`),
        );
        const wanted = [...links.entries].map(([key, name]) => `${key} ${indexes.get(name)}`);
        assert.deepEqual(found.sort(), wanted.sort());
      }),
    );
  });

  it("leave out links that do not exist", async () => {
    await fc.assert(
      fc.property(anyLinks, (links) => {
        for (const { ports, exits } of fastNetworks(links, new Map()).values()) {
          assert.equal(ports.size + exits.size, 0);
        }
      }),
    );
  });
});
