import assert from "node:assert/strict";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { silentLogger } from "../../base/logger.ts";
import {
  decodePorts,
  decodeState,
  EMPTY_STATE,
  encodeState,
  type KeeperState,
} from "./keeper-state.ts";
import { linkNames } from "./plugin/driver.ts";
import { StateFile } from "./state-file.ts";

const FILE = "/nowhere/state.json";
const notSkipped = (error: unknown) => assert.fail(String(error));
const anyID = fc.stringMatching(/^[0-9a-f]{64}$/);
const anyPort = fc.record({
  protocol: fc.constantFrom("tcp" as const, "udp" as const),
  port: fc.integer({ min: 1, max: 65_535 }),
});
const anyEndpoint = fc
  .tuple(anyID, anyID, fc.ipV4(), fc.boolean(), fc.boolean())
  .map(([networkID, endpointID, address, joined, bridged]) => ({
    networkID,
    endpointID,
    address,
    ...(bridged
      ? { link: linkNames(endpointID).port, vni: 4097, addressIPv6: "fd00::5" }
      : { link: linkNames(endpointID).link }),
    ...(joined
      ? { state: "joined" as const, sandboxKey: `/var/run/docker/netns/${networkID}` }
      : { state: "created" as const }),
    gateway: joined,
  }));
const anyState: fc.Arbitrary<KeeperState> = fc
  .tuple(fc.array(anyID), fc.array(anyEndpoint), fc.array(anyPort))
  .map(([networks, endpoints, ports]) => ({
    networks: new Map(
      networks.map((networkID) => [networkID, { networkID, mtu: 1450, subnets: ["10.0.1.0/24"] }]),
    ),
    endpoints: new Map(endpoints.map((endpoint) => [endpoint.endpointID, endpoint])),
    ports: decodePorts({ ports }),
  }));

test("a saved state is restored", async () => {
  await fc.assert(
    fc.property(anyState, (state) => {
      assert.deepEqual(decodeState(encodeState(state).join(), FILE, notSkipped), state);
    }),
  );
});

test("a state from before overlay networks is read", () => {
  const [networkID, endpointID] = ["0".repeat(64), "1".repeat(64)];
  const endpoint = { networkID, endpointID, address: "10.255.0.5", link: "wv111111111111" };
  const joined = { ...endpoint, state: "joined", gateway: true, sandboxKey: "/run/n" } as const;
  const written = { format: 1, networks: [{ networkID }], endpoints: [joined], ports: [] };
  const state = decodeState(JSON.stringify(written), FILE, notSkipped);
  assert.deepEqual(state.networks.get(networkID), { networkID });
  assert.deepEqual(state.endpoints.get(endpointID), joined);
});

test("an older keeper keeps the ports and endpoints that it can read in a newer one's file", () => {
  const [networkID, endpointID] = ["0".repeat(64), "1".repeat(64)];
  const endpoint = { networkID, endpointID, address: "10.255.0.5", link: "wv111111111111" };
  const joined = { ...endpoint, state: "joined", gateway: true } as const;
  const port = { protocol: "tcp", port: 80 } as const;
  const written = {
    format: 3,
    needs: "9.0.0",
    networks: [{ networkID, later: true }],
    endpoints: [joined, { ...joined, endpointID: "2".repeat(64), state: "hibernated" }],
    ports: [port, { protocol: "quic", port: 443 }],
  };
  const skipped: string[] = [];
  const state = decodeState(JSON.stringify(written), FILE, (error) => skipped.push(String(error)));
  assert.deepEqual(state.networks.get(networkID), { networkID });
  assert.deepEqual([...state.endpoints.values()], [joined]);
  assert.deepEqual(state.ports, [port]);
  for (const [at, reason] of [/format 3.*Weft 9\.0\.0/, /hibernated/, /quic/].entries()) {
    assert.match(skipped[at] ?? "", reason);
  }
});

test("ports are sorted and without duplicates, and invalid ones are refused", () => {
  const tcp = (port: unknown) => ({ protocol: "tcp", port });
  assert.deepEqual(decodePorts({ ports: [tcp(81), tcp(80), tcp(81)] }), [tcp(80), tcp(81)]);
  assert.deepEqual(decodePorts({}), []);
  for (const port of [0, 65_536, 1.5, "80", null]) {
    assert.throws(() => decodePorts({ ports: [tcp(port)] }), /whole number from 1 to 65535/);
  }
  assert.throws(() => decodePorts({ ports: [{ protocol: "icmp", port: 1 }] }), /icmp/);
});

test("the file has the last saved state, and an unreadable one is set aside", async () => {
  const directory = await mkdtemp(join(tmpdir(), "weft-keeper-"));
  try {
    const path = join(directory, "keeper", "state.json");
    assert.deepEqual(await new StateFile(path, silentLogger).load(), EMPTY_STATE);
    const state: KeeperState = { ...EMPTY_STATE, ports: [{ protocol: "tcp", port: 80 }] };
    const file = new StateFile(path, silentLogger);
    await file.save(EMPTY_STATE);
    await file.save(state);
    assert.deepEqual(await new StateFile(path, silentLogger).load(), state);
    await writeFile(path, '{"format":1,"netw');
    assert.deepEqual(await new StateFile(path, silentLogger).load(), EMPTY_STATE);
    assert.equal(await readFile(`${path}.unreadable`, "utf8"), '{"format":1,"netw');
  } finally {
    await rm(directory, { recursive: true });
  }
});
