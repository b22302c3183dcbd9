import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import type { Link, ListedRule, Route } from "../../../kernel/routes/network-objects.ts";
import { desired } from "../desired/desired.ts";
import { EMPTY_OVERLAYS } from "../overlay/overlay-state.ts";
import { makeFacts, makeView } from "../testing/datapath-views.ts";
import { type Applied, contradicts } from "./contradictions.ts";

const TASK = "10.255.0.10";
const MAC = "02:42:0a:00:01:06";
const VIEW = makeView({
  localLinks: [
    { address: TASK, link: "wv01" },
    { address: "10.255.0.11", link: "wvlate" },
  ],
});
const { network } = desired(VIEW, { ...makeFacts(VIEW), links: new Set(["wv01"]) });
const PORT = { learning: false, flood: true };
const VXLAN = { vni: 4096, port: 4789, local: "192.168.99.100", learning: false, proxy: false };
const APPLIED: Applied = {
  view: VIEW,
  network,
  overlays: {
    ...EMPTY_OVERLAYS,
    bridges: new Map([["wb001001", true]]),
    tunnels: new Map([["wx001001", { ...VXLAN, mtu: 1450 }]]),
    ports: new Map([["wo01", { ...PORT, bridge: "wb001001", up: true }]]),
    entries: new Map([[`wb001001 ${MAC}`, "wx001001"]]),
    remotes: new Map([[`wx001001 ${MAC}`, "192.168.99.101"]]),
    neighbours: new Map([["wx001001 10.0.1.6", MAC]]),
    sysctls: new Map([["net/ipv4/conf/wb001001/forwarding", "0"]]),
  },
  uplink: {
    link: "eth0",
    address: "192.168.99.100",
    isAnyLink: false,
    published: new Set(["eth1"]),
  },
  readSetting: (path) => (path.includes("wb001001") ? "1" : network.sysctls.get(path)),
};

const ADDED = { isOwn: false, isDeleted: false };
const deleted = (event: NetworkEvent): NetworkEvent => ({ ...event, isDeleted: true });
const LINK: Link = {
  index: 7,
  name: "",
  kind: undefined,
  isEthernet: true,
  up: true,
  mtu: 1450,
  mac: "02:42:0a:ff:00:02",
  master: undefined,
  crossesNamespaces: false,
  vxlan: undefined,
  port: undefined,
};
const link = (name: string, more: Partial<Link> = {}, wentDown = false): NetworkEvent => ({
  ...ADDED,
  kind: "link",
  link: { ...LINK, name, ...more },
  wentDown,
});
const address = (device: string, text: string): NetworkEvent => ({
  ...ADDED,
  kind: "address",
  device,
  address: text,
});
const route = (
  destination: string,
  device: string,
  protocol: number,
  more: Partial<Route> = {},
): NetworkEvent => ({
  ...ADDED,
  kind: "route",
  route: { table: "main", destination, device, ...more },
  protocol,
});
const [OWN_RULE = assert.fail()] = network.rules.values();
const rule = (more: Partial<ListedRule> = {}): NetworkEvent => ({
  ...ADDED,
  kind: "rule",
  rule: { ...OWN_RULE, protocol: 2, isInverted: false, ...more },
});
const neighbour = (
  device: string,
  text: string,
  mac: string,
  isPermanent = true,
): NetworkEvent => ({ ...ADDED, kind: "neighbour", device, address: text, mac, isPermanent });
const entry = (
  device: string,
  mac: string,
  more: { to?: string; master?: string },
): NetworkEvent => ({
  ...ADDED,
  kind: "fdb",
  device,
  mac,
  to: more.to,
  master: more.master,
  isStatic: true,
});
const setting = (device: string): NetworkEvent => ({ ...ADDED, kind: "setting", device });

/** Objects of the applied state. Each may be reported, and must not be deleted. */
const WANTED: Readonly<Record<string, NetworkEvent>> = {
  "the tunnel": link("weft0", { vxlan: VXLAN }),
  "its address": address("weft0", "10.255.0.2/32"),
  "a task's link": link("wv01"),
  "its gateway": address("wv01", "169.254.1.1/32"),
  "the keeper's route to it": route(TASK, "wv01", 3, { via: TASK }),
  "a routing rule": rule(),
  "a peer's neighbour entry": neighbour("weft0", "10.255.0.3", "02:42:0a:ff:00:03"),
  "its forwarding entry": entry("weft0", "02:42:0a:ff:00:03", { to: "192.168.99.101" }),
  "a network's bridge": link("wb001001"),
  "a container's port": link("wo01", { master: "wb001001", port: PORT }),
  "a remote container's neighbour entry": neighbour("wx001001", "10.0.1.6", MAC),
  "its entry in the tunnel": entry("wx001001", MAC, { to: "192.168.99.101" }),
  "its entry in the bridge": entry("wx001001", MAC, { master: "wb001001" }),
};

const DAMAGE: Readonly<Record<string, NetworkEvent>> = {
  "another MTU of the tunnel": link("weft0", { vxlan: VXLAN, mtu: 1200 }),
  "another MTU of a network's tunnel": link("wx001001", { vxlan: VXLAN, mtu: 1200 }),
  "a task's link that went down": link("wv01", { up: false }, true),
  "a link that was missing at the apply": link("wvlate"),
  "a port on another bridge": link("wo01", { master: "wb001002", port: PORT }),
  "a port that learns": {
    ...ADDED,
    kind: "port",
    device: "wo01",
    flags: { ...PORT, learning: true },
  },
  "a change of lo": link("lo"),
  "a change of the uplink": link("eth0"),
  "an address of a published interface": address("eth1", "10.7.0.2/24"),
  "the tunnel's address on another link": address("bond0", "192.168.99.100/24"),
  "a deleted route": deleted(route("10.255.0.9", "weft0", 147)),
  "another next hop of a task": route(TASK, "wv01", 147, { via: "10.255.0.8" }),
  "another program's route into the mesh": route("10.255.0.9", "eth0", 3),
  "a route in a table of replies": route("default", "eth0", 3, { table: "93380002" }),
  "a routing rule by mark": rule({ priority: 2_000, table: "100" }),
  "a neighbour that is not permanent": neighbour("weft0", "10.255.0.3", "02:42:0a:ff:00:03", false),
  "an unexpected neighbour": neighbour("weft0", "10.255.0.77", MAC),
  "an entry at another port": entry("wo02", MAC, { master: "wb001001" }),
  "a bridge that forwards": setting("wb001001"),
  "a setting of all links": setting("all"),
};

const HARMLESS: Readonly<Record<string, NetworkEvent>> = {
  "a link that the view does not have yet": link("wv02"),
  "a route to it": route("10.255.0.12", "wv02", 3),
  "the entry of a new port": entry("wo02", "02:42:0a:00:01:07", { master: "wb001001" }),
  "the link of a removed task": deleted(link("wv02")),
  "a removed endpoint's neighbour entry": deleted(neighbour("wx001001", "10.0.1.7", MAC)),
  "a setting with the wanted value": setting("wv01"),
  "the tunnel's link-local address": address("weft0", "fe80::42:aff:feff:2/64"),
  "a container of the Engine": link("veth12ab", { master: "docker0" }),
  "a default route": route("default", "eth0", 16),
  "a route to another network": route("10.254.0.0/16", "eth0", 3),
  "a routing rule without a mark": rule({ priority: 2_000, table: "100", mark: 0, mask: 0 }),
};

describe("an event", () => {
  const check = (
    events: Readonly<Record<string, NetworkEvent>>,
    expected: boolean,
    change = (event: NetworkEvent) => event,
  ) => {
    for (const [what, event] of Object.entries(events))
      assert.equal(contradicts(change(event), APPLIED), expected, what);
  };
  it("about an object of the applied state is no contradiction", () => check(WANTED, false));
  it("about its deletion is one", () => check(WANTED, true, deleted));
  it("about other damage, or about the host's links, is one", () => check(DAMAGE, true));
  it("about anything else is none", () => check(HARMLESS, false));
});
