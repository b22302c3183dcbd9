import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeState, EMPTY_STATE, encodeState, type KeeperState } from "../keeper-state.ts";
import { handle, linkNames, type PluginResult, peerOf } from "./driver.ts";
import type { PluginRequest } from "./requests.ts";
import { decodeRecords, withRecords } from "./restore.ts";

const networkID = "n".padEnd(64, "0");
const first = "a1".padEnd(64, "0");
const second = "b2".padEnd(64, "0");
const sandboxKey = "/var/run/docker/netns/0123456789ab";
const nothingExists = { linkExists: () => false };
const everythingExists = { linkExists: () => true };

function run(state: KeeperState, ...requests: PluginRequest[]): PluginResult {
  let result: PluginResult = { state, response: {}, effects: [] };
  for (const request of requests) result = handle(result.state, request, everythingExists);
  return result;
}

const network: PluginRequest = { kind: "network.create", networkID, mtu: 1400 };
const create = (endpointID: string, address: string) => ({
  kind: "endpoint.create" as const,
  networkID,
  endpointID,
  address,
});
const join = (endpointID: string): PluginRequest => ({
  kind: "endpoint.join",
  endpointID,
  sandboxKey,
});

test("an interface has the name that the agent wants, also after a restart of the keeper", () => {
  const wanted = { ...create(first, "10.255.0.5"), interfacePrefix: "mesh" };
  const { state } = run(EMPTY_STATE, network, wanted);
  const restarted = decodeState(encodeState(state).join(), "state.json", (error) =>
    assert.ifError(error),
  );
  const { InterfaceName } = run(restarted, join(first)).response;
  assert.deepEqual(InterfaceName, { SrcName: "wca10000000000", DstPrefix: "mesh" });
});

test("a user's name for an interface reaches Engines that take only a prefix, if it ends in 0", () => {
  for (const [DstName, DstPrefix] of [
    ["back0", "back"],
    ["back", "eth"],
  ] as const) {
    const { state } = run(EMPTY_STATE, network, {
      ...create(first, "10.255.0.5"),
      interfaceName: DstName,
    });
    const restarted = decodeState(encodeState(state).join(), "state.json", assert.ifError);
    const { InterfaceName } = run(restarted, join(first)).response;
    assert.deepEqual(InterfaceName, { SrcName: "wca10000000000", DstPrefix, DstName });
  }
});

test("an endpoint is created, joined with a link, left and deleted without a trace", () => {
  const created = run(EMPTY_STATE, network, create(first, "10.255.0.5"));
  assert.deepEqual(created.response, { Interface: { MacAddress: "02:42:0a:ff:00:05" } });
  assert.deepEqual(created.effects, []);

  const joined = run(created.state, join(first));
  assert.deepEqual(joined.effects, [
    {
      kind: "link.create",
      link: "wva10000000000",
      peer: "wca10000000000",
      address: "10.255.0.5",
      mtu: 1400,
    },
  ]);
  assert.deepEqual(joined.response, {
    InterfaceName: { SrcName: "wca10000000000", DstPrefix: "eth" },
    Gateway: "169.254.1.1",
    StaticRoutes: [
      { Destination: "10.255.0.5/32", RouteType: 1, NextHop: "" },
      { Destination: "169.254.1.1/32", RouteType: 1, NextHop: "" },
    ],
  });

  const left = run(joined.state, { kind: "endpoint.leave", endpointID: first });
  assert.deepEqual(left.effects, [{ kind: "link.delete", link: "wva10000000000" }]);
  assert.equal(left.state.endpoints.get(first)?.state, "created");
  const deleted = run(left.state, { kind: "endpoint.delete", endpointID: first });
  assert.equal(deleted.state.endpoints.size, 0);
});

test("an endpoint with an IPv6 address has a gateway of that family too", () => {
  const addressIPv6 = "fd5a:9c3e:71b2::5";
  const created = run(EMPTY_STATE, network, { ...create(first, "10.255.0.5"), addressIPv6 });
  const { response, effects } = run(created.state, join(first));
  assert.equal(response["GatewayIPv6"], "fe80::1");
  assert.deepEqual(response["StaticRoutes"], [
    { Destination: "10.255.0.5/32", RouteType: 1, NextHop: "" },
    { Destination: "169.254.1.1/32", RouteType: 1, NextHop: "" },
    { Destination: "fe80::1/128", RouteType: 1, NextHop: "" },
  ]);
  assert.equal(effects[0]?.kind === "link.create" && effects[0].addressIPv6, addressIPv6);
});

test("exactly one endpoint of a sandbox returns the gateway, also when the call is repeated", () => {
  const both = run(EMPTY_STATE, network, create(first, "10.255.0.5"), create(second, "10.254.0.5"));
  const firstJoined = run(both.state, join(first));
  const secondJoined = run(firstJoined.state, join(second));
  assert.equal(secondJoined.response["Gateway"], undefined);
  assert.deepEqual(secondJoined.response["StaticRoutes"], [
    { Destination: "10.254.0.5/32", RouteType: 1, NextHop: "" },
  ]);
  assert.equal(secondJoined.response["DisableGatewayService"], true);
  const again = run(secondJoined.state, join(first));
  assert.equal(again.response["Gateway"], "169.254.1.1");
  assert.deepEqual(again.state, secondJoined.state);
});

test("the Engine can repeat every call", () => {
  const requests: PluginRequest[] = [
    network,
    create(first, "10.255.0.5"),
    join(first),
    { kind: "endpoint.leave", endpointID: first },
    { kind: "endpoint.delete", endpointID: first },
    { kind: "network.delete", networkID },
  ];
  let state = EMPTY_STATE;
  for (const request of requests) {
    const once = handle(state, request, everythingExists);
    const twice = handle(once.state, request, everythingExists);
    assert.deepEqual(twice.state, once.state, request.kind);
    assert.deepEqual(twice.response, once.response, request.kind);
    // An unknown endpoint may have had either kind of link, so both names are tried.
    assert.deepEqual(twice.effects.slice(0, once.effects.length), once.effects, request.kind);
    state = once.state;
  }
  assert.deepEqual(state, EMPTY_STATE);
});

test("an address in use by a living endpoint is refused; one whose link is gone is free", () => {
  const { state } = run(EMPTY_STATE, network, create(first, "10.255.0.5"), join(first));
  assert.throws(
    () => handle(state, create(second, "10.255.0.5"), everythingExists),
    /address 10\.255\.0\.5 is in use by endpoint a1/,
  );
  const result = handle(state, create(second, "10.255.0.5"), nothingExists);
  assert.equal(result.state.endpoints.get(second)?.address, "10.255.0.5");
});

test("an endpoint of an unknown network is refused, because its kind of link is unknown", () => {
  assert.throws(() => run(EMPTY_STATE, create(first, "10.0.1.5")), /lost its record/);
});

test("the Engine's records restore a lost or old state, without endpoints that have left since", () => {
  const subnets = ["10.0.1.0/24", "10.0.2.0/24"];
  for (const [options, fields] of [
    [{ "com.docker.network.driver.mtu": "1400" }, { mtu: 1400 }],
    [
      { "weft.kind": "overlay", "weft.vni": "4097" },
      { vni: 4097, subnets },
    ],
  ] as const) {
    const made = { kind: "network.create", networkID, ...fields } as const;
    const old = run(EMPTY_STATE, made, create(first, "10.0.1.5")).state;
    const { state } = run(old, join(first));
    const records = decodeRecords({
      networks: [{ networkID, options, subnets }],
      endpoints: [{ networkID, endpointID: first, address: "10.0.1.5", sandboxKey }],
    });
    assert.deepEqual(withRecords(EMPTY_STATE, records, everythingExists), state);
    assert.deepEqual(withRecords(old, records, everythingExists), state);
    assert.equal(withRecords(state, records, everythingExists), state);
    assert.equal(withRecords(EMPTY_STATE, records, nothingExists).endpoints.size, 0);
  }
});

test("endpoints that a killed keeper forgot can be left and deleted", () => {
  for (const kind of ["endpoint.leave", "endpoint.delete"] as const) {
    const { state, effects } = run(EMPTY_STATE, { kind, endpointID: first });
    assert.deepEqual(state, EMPTY_STATE);
    const { link, port } = linkNames(first);
    const deletions = [link, port].map((one) => ({ kind: "link.delete", link: one }));
    assert.deepEqual(effects, deletions);
  }
  assert.throws(() => run(EMPTY_STATE, join(first)), /endpoint a10+ not found/);
});

test("link names fit into Linux's 15 characters", () => {
  const { link, port, peer } = linkNames(first);
  assert.ok([link, port, peer].every((name) => name.length <= 15));
  assert.deepEqual([link, port, "eth0"].map(peerOf), [peer, peer, undefined]);
});

const overlay: PluginRequest = { kind: "network.create", networkID, vni: 4097, mtu: 1400 };

test("an endpoint of an overlay network joins a bridge, and the Engine provides the way out", () => {
  const addressIPv6 = "fd00:1::5";
  const created = run(EMPTY_STATE, overlay, {
    kind: "endpoint.create",
    networkID,
    endpointID: first,
    address: "10.0.1.5",
    addressIPv6,
  });
  assert.deepEqual(created.response, { Interface: { MacAddress: "02:42:0a:00:01:05" } });
  const joined = run(created.state, join(first));
  assert.deepEqual(joined.response, {
    InterfaceName: { SrcName: "wca10000000000", DstPrefix: "eth" },
  });
  assert.deepEqual(joined.effects, [
    {
      kind: "port.create",
      link: "woa10000000000",
      peer: "wca10000000000",
      vni: 4097,
      mac: "02:42:0a:00:01:05",
      addressIPv6: "fd00:1::5",
      mtu: 1400,
    },
  ]);
  assert.deepEqual(joined.state.endpoints.get(first), {
    networkID,
    endpointID: first,
    address: "10.0.1.5",
    addressIPv6,
    link: "woa10000000000",
    vni: 4097,
    state: "joined",
    sandboxKey,
    gateway: false,
  });
  const left = run(joined.state, { kind: "endpoint.leave", endpointID: first });
  assert.deepEqual(left.effects, [{ kind: "link.delete", link: "woa10000000000" }]);
  assert.equal(left.state.endpoints.get(first)?.sandboxKey, undefined);
});

test("a container of an overlay network with several subnets reaches all of them through its link", () => {
  const subnets = ["10.0.1.0/29", "10.0.2.0/29", "10.0.3.0/29"];
  const several = { ...overlay, subnets } as PluginRequest;
  const { response } = run(EMPTY_STATE, several, create(first, "10.0.2.5"), join(first));
  assert.deepEqual(response["StaticRoutes"], [
    { Destination: "10.0.1.0/29", RouteType: 1, NextHop: "" },
    { Destination: "10.0.3.0/29", RouteType: 1, NextHop: "" },
  ]);
});

test("overlay networks may have the same addresses; an endpoint cannot choose its MAC address", () => {
  const other = "m".padEnd(64, "0");
  const taken = run(EMPTY_STATE, overlay, create(first, "10.0.1.5"), join(first));
  const { state } = run(taken.state, { kind: "network.create", networkID: other, vni: 4098 });
  const second5 = { ...create(second, "10.0.1.5"), networkID: other } as PluginRequest;
  assert.equal(run(state, second5).state.endpoints.get(second)?.vni, 4098);
  assert.throws(() => run(state, create(second, "10.0.1.5")), /in use by endpoint a1/);
  const withMAC = { ...create(second, "10.0.1.6"), macAddress: "02:42:00:00:00:01" };
  assert.throws(() => run(state, withMAC as PluginRequest), /without --mac-address/);
});
