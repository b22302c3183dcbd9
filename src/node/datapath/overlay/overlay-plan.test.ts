import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import { endless, nextOf } from "../testing/endless.ts";
import { runTransaction } from "../testing/fake-nft.ts";
import { type Damage, damagedRuleset } from "../testing/nft-arbitraries.ts";
import {
  anyNetworks,
  local,
  makeEndpoint,
  makeHost,
  makeNetwork,
  makeService,
  runLinkPlan,
} from "../testing/overlay-views.ts";
import { desiredLinks, type OverlayHost, type OverlayOnHost } from "./desired-links.ts";
import { hostRules } from "./host-rules.ts";
import { type Networks, narrow } from "./narrow-networks.ts";
import { overlayChanges } from "./overlay-command.ts";
import { planLinks } from "./overlay-plan.ts";
import {
  type BridgePort,
  EMPTY_OVERLAYS,
  type OverlayState,
  type TunnelLink,
  wordsOf,
} from "./overlay-state.ts";

const linksOf = ({ host, local }: { host: OverlayHost; local: readonly OverlayOnHost[] }) =>
  desiredLinks(host, local);

/** The kernel's state after the containers' links have changed from `before` to `after`. */
function withContainersOf(before: OverlayState, after: OverlayState): OverlayState {
  const isContainer = (name: string) => name.startsWith("wo");
  const ports = new Map(
    [...before.ports].filter(([name]) => !isContainer(name) || after.ports.has(name)),
  );
  const entries = new Map(
    [...before.entries].filter(([, port]) => !isContainer(port) || after.ports.has(port)),
  );
  return { ...before, ports, entries };
}

/** Removes impossible parts: ports of missing bridges, and entries of missing links. */
function consistent(state: OverlayState): OverlayState {
  const only = <T>(map: ReadonlyMap<string, T>, isThere: (key: string, value: T) => boolean) =>
    new Map([...map].filter(([key, value]) => isThere(key, value)));
  const { bridges, tunnels } = state;
  const isTunnel = (name: string) => name.startsWith("wx");
  const ports = only(
    state.ports,
    (name, { bridge }) => bridges.has(bridge) && (!isTunnel(name) || tunnels.has(name)),
  );
  const ofTunnel = (key: string) => tunnels.has(wordsOf(key)[0]);
  return {
    bridges,
    tunnels,
    ports,
    entries: only(state.entries, (key, port) => ports.get(port)?.bridge === wordsOf(key)[0]),
    remotes: only(state.remotes, ofTunnel),
    neighbours: only(state.neighbours, ofTunnel),
    sysctls: only(state.sysctls, (path) => bridges.has(path.split("/")[3] ?? "")),
  };
}

/** The state after other programs have removed, changed and added things. */
function damaged(state: OverlayState, chance: () => Damage): OverlayState {
  const bridges = [...state.bridges.keys()];
  const meddle = <T>(map: ReadonlyMap<string, T>, change: (value: T) => T) =>
    new Map(
      [...map].flatMap(([key, value]): [string, T][] => {
        const what = chance();
        if (what === "lost") return [];
        return [[key, what === "changed" ? change(value) : value]];
      }),
    );
  const strange = <T>(map: ReadonlyMap<string, T>, entries: readonly [string, T][]) =>
    new Map([...map, ...entries.filter(() => chance() === "changed")]);
  const [tunnel = "wx001001"] = state.tunnels.keys();
  const [strangeMAC, strangePlace] = ["02:42:0a:00:01:63", "192.0.2.1"];
  const oneOf = (tunnelLink: TunnelLink): TunnelLink => ({
    ...tunnelLink,
    mtu: tunnelLink.mtu - (chance() === "changed" ? 100 : 0),
    local: chance() === "changed" ? strangePlace : tunnelLink.local,
    learning: chance() === "changed",
    proxy: chance() !== "changed",
    port: tunnelLink.port + (chance() === "changed" ? 1 : 0),
  });
  const otherPort = (port: BridgePort): BridgePort => ({
    bridge: chance() === "kept" ? port.bridge : (bridges.at(-1) ?? port.bridge),
    learning: chance() === "changed",
    flood: chance() === "changed" ? !port.flood : port.flood,
    up: chance() === "kept",
  });
  const ports = meddle(state.ports, otherPort);
  const strangeEntries = [...ports].map(([name, { bridge }], at): [string, string] => [
    `${bridge} ${strangeMAC}:${at}`,
    name,
  ]);
  const lastPort = [...ports.keys()].at(-1);
  return consistent({
    bridges: strange(
      meddle(state.bridges, () => false),
      [["wb00ffff", true]],
    ),
    tunnels: strange(meddle(state.tunnels, oneOf), [
      [
        "wx00ffff",
        { vni: 65_535, port: 4789, local: strangePlace, learning: true, proxy: false, mtu: 1450 },
      ],
    ]),
    ports,
    entries: strange(
      meddle(state.entries, (port) => lastPort ?? port),
      strangeEntries,
    ),
    remotes: strange(
      meddle(state.remotes, () => strangePlace),
      [[`${tunnel} ${strangeMAC}`, strangePlace]],
    ),
    neighbours: strange(
      meddle(state.neighbours, () => strangeMAC),
      [[`${tunnel} 10.0.1.99`, strangeMAC]],
    ),
    sysctls: meddle(state.sysctls, (value) => `${value}9`),
  });
}

describe("the links of overlay networks", () => {
  it("are repaired by one plan after any damage", async () => {
    const luck = endless(fc.constantFrom<Damage>("lost", "changed", "kept", "kept"));
    await fc.assert(
      fc.property(anyNetworks, luck, (networks, chances) => {
        const wanted = linksOf(networks);
        const found = damaged(wanted, () => nextOf(chances));
        const repairs = runLinkPlan(found, planLinks(found, wanted));
        assert.deepEqual(sorted(repairs), sorted(wanted));
        const again = planLinks(repairs, wanted);
        assert.deepEqual([...again.additions, ...again.removals], []);
      }),
      { numRuns: 300 },
    );
  });

  it("have rules on the host that are repaired in the same way", async () => {
    const luck = endless(fc.constantFrom<Damage>("lost", "changed", "kept", "kept"));
    await fc.assert(
      fc.property(anyNetworks, luck, ({ host, local: networks }, chances) => {
        const wanted = hostRules(host, networks);
        const found = damagedRuleset(wanted, () => nextOf(chances));
        const repairs = runTransaction(found, planTransaction(found, wanted));
        assert.deepEqual(planTransaction(repairs, wanted), []);
        assert.deepEqual(new Set(repairs.keys()), new Set(wanted.keys()));
      }),
    );
  });

  it("change from any networks to any others in one plan", async () => {
    await fc.assert(
      fc.property(anyNetworks, anyNetworks, (one, other) => {
        const wanted = linksOf(other);
        const found = withContainersOf(linksOf(one), wanted);
        const made = runLinkPlan(found, planLinks(found, wanted));
        // Settings are repaired but not reverted.
        const sysctls = new Map([...made.sysctls].filter(([path]) => wanted.sysctls.has(path)));
        assert.deepEqual(sorted({ ...made, sysctls }), sorted(wanted));
        const again = planLinks(made, wanted);
        assert.deepEqual([...again.additions, ...again.removals], []);
      }),
    );
  });

  it("have the same plan if only changed networks are planned", async () => {
    await fc.assert(
      fc.property(anyNetworks, anyNetworks, fc.boolean(), (one, other, isSamePlace) => {
        const after = { host: isSamePlace ? one.host : other.host, local: [...other.local] };
        // Some networks are unchanged.
        const [shared] = one.local;
        if (shared !== undefined && !after.local.some(({ vni }) => vni === shared.vni)) {
          after.local.push(shared);
        }
        after.local.sort((a, b) => a.vni - b.vni);
        const whole = planLinks(linksOf(one), linksOf(after));
        const narrowed = narrow(one, after);
        const part = planLinks(linksOf(narrowed.before), linksOf(narrowed.after));
        const texts = (commands: readonly unknown[]) =>
          commands.map((command) => JSON.stringify(command)).sort();
        assert.deepEqual(texts(part.additions), texts(whole.additions));
        assert.deepEqual(texts(part.removals), texts(whole.removals));
        const rulesOf = ({ host, local: networks }: Networks) => hostRules(host, networks);
        const withWitness = ({ host, local: networks }: Networks) =>
          hostRules(host, [...narrowed.unchanged, ...networks]);
        assert.deepEqual(
          planTransaction(withWitness(narrowed.before), withWitness(narrowed.after)),
          planTransaction(rulesOf(one), rulesOf(after)),
        );
      }),
    );
  });

  it("have an entry for each endpoint, and none for all addresses", () => {
    const endpoints = [makeEndpoint(11, 1), makeEndpoint(12, 2), makeEndpoint(13, 9)];
    const network = makeNetwork(4097, { services: [makeService(["10.0.1.2"], endpoints)] });
    const wanted = desiredLinks(makeHost(), [local(network, 11)]);
    assert.deepEqual(
      [...wanted.entries],
      [
        ["wb001001 02:42:0a:00:01:0c", "wx001001"],
        ["wb001001 02:42:0a:00:01:0b", "wo409711"],
      ],
    );
    assert.deepEqual([...wanted.remotes], [["wx001001 02:42:0a:00:01:0c", "192.168.99.101"]]);
    assert.deepEqual([...wanted.neighbours.keys()], ["wx001001 10.0.1.12", "wx001001 fd00:1::c"]);
    const { additions } = planLinks(EMPTY_OVERLAYS, wanted);
    const changes = additions.flatMap(overlayChanges);
    const type = { vni: 4097, port: 4789, local: "192.168.99.100", learning: false, proxy: true };
    assert.partialDeepStrictEqual(changes, [
      { kind: "link.add", name: "wx001001", mtu: 65535, type: { ...type, ttl: 64 } },
    ]);
    assert.partialDeepStrictEqual(changes, [
      { path: "net/ipv4/conf/wb001001/forwarding", value: "0" },
    ]);
    const entry = { kind: "fdb.replace", device: "wx001001", mac: "02:42:0a:00:01:0c" };
    assert.deepEqual(
      new Set(
        changes.filter(
          (change) => "mac" in change && change.kind === entry.kind && change.mac === entry.mac,
        ),
      ),
      new Set([{ ...entry, to: "192.168.99.101" }, entry]),
    );
  });

  it("get new remote entries with a new tunnel address, because the kernel keeps the old one in them", () => {
    const services = [makeService(["10.0.1.2"], [makeEndpoint(12, 2)])];
    const networks = [local(makeNetwork(4097, { services }), 11)];
    const moved = makeHost({ tunnelAddress: "192.168.99.150" });
    const { additions, removals } = planLinks(
      desiredLinks(makeHost(), networks),
      desiredLinks(moved, networks),
    );
    const kinds = ["tunnel.set", "remote.delete", "remote.replace"];
    assert.deepEqual(
      [...additions, ...removals].map(({ kind }) => kind),
      kinds,
    );
  });

  it("keep a bridge with a container that the view does not have yet", () => {
    const found = desiredLinks(makeHost(), [local(makeNetwork(4097), 11)]);
    const { removals } = planLinks(found, EMPTY_OVERLAYS);
    assert.deepEqual(removals, [{ kind: "link.delete", name: "wx001001" }]);
    const linkPlan = planLinks(found, desiredLinks(makeHost(), [local(makeNetwork(4097))]));
    assert.deepEqual([...linkPlan.additions, ...linkPlan.removals], []);
  });

  it("have no IPv6 on a kernel without it", () => {
    const services = [makeService(["10.0.1.2"], [makeEndpoint(12, 2)])];
    const network = makeNetwork(4097, { services });
    const wanted = desiredLinks({ ...makeHost(), ipv6: false }, [local(network)]);
    assert.deepEqual([...wanted.neighbours.keys()], ["wx001001 10.0.1.12"]);
    assert.ok(![...wanted.sysctls.keys()].some((path) => path.startsWith("net/ipv6/")));
  });
});

function sorted(state: OverlayState): unknown {
  return Object.fromEntries(
    Object.entries(state).map(([name, map]) => [
      name,
      [...(map as ReadonlyMap<string, unknown>)].sort(([a], [b]) => (a < b ? -1 : 1)),
    ]),
  );
}
