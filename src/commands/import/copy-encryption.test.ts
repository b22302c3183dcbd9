import assert from "node:assert/strict";
import { test } from "node:test";
import { InvalidParameterError, UnavailableError } from "../../base/errors.ts";
import { applyEncryption, type EncryptionCase, encryptionStep } from "./copy-encryption.ts";
import { decodeSnapshot } from "./swarm-snapshot.ts";

function swarmWith(Options: object, Addr = "10.0.0.1", State = "ready") {
  const networks = [{ Name: "ingress", Ingress: true, Options }];
  return decodeSnapshot({ networks, nodes: [{ Status: { Addr, State } }], services: [{}] });
}

function clusterWith(options: object, serviceCount = 0): EncryptionCase["existing"] {
  const { networks, services } = swarmWith(options);
  return {
    network: new Map(networks.map((network) => [network.Name, network])),
    service: new Map(services.slice(0, serviceCount).map((service) => ["web", service])),
    config: new Map(),
    secret: new Map(),
  };
}

const ENCRYPTED = swarmWith({ encrypted: "" });
const PUBLIC = swarmWith({}, "203.0.113.1");
const PUBLIC_LEADER = decodeSnapshot({
  nodes: [
    { Status: { Addr: "0.0.0.0", State: "ready" }, ManagerStatus: { Addr: "203.0.113.1:2377" } },
  ],
});
const NEW = { existing: clusterWith({}), encrypted: [], addresses: ["eth0"], isNewCluster: true };

test("the copy encrypts for an encrypted Swarm and for public addresses, or says that it does not", () => {
  const cases: readonly (readonly [Partial<EncryptionCase>, RegExp])[] = [
    [{}, /^none .*private/],
    [{ swarm: swarmWith({}, "203.0.113.1", "down") }, /^none .*private/],
    [{ swarm: PUBLIC }, /^try .*public/],
    [{ swarm: PUBLIC_LEADER }, /^try .*public/],
    [{ addresses: ["2001:db8::1"] }, /^try .*public/],
    [{ swarm: PUBLIC, isNewCluster: false }, /^none .*OFF/],
    [{ swarm: ENCRYPTED }, /^require /],
    [{ swarm: ENCRYPTED, isNewCluster: false }, /^require /],
    [{ swarm: ENCRYPTED, encrypted: ["ingress"] }, /^none .*already/],
    [{ swarm: ENCRYPTED, existing: clusterWith({}, 1) }, /^none .*OFF/],
    [{ swarm: ENCRYPTED, existing: clusterWith({ encrypted: "false" }) }, /^none .*OFF/],
  ];
  for (const [given, expected] of cases) {
    const { action, line } = encryptionStep({ ...NEW, swarm: swarmWith({}), ...given });
    assert.match(`${action} ${line}`, expected);
  }
});

test("without WireGuard, only a Swarm that was not encrypted is copied", async () => {
  const apply = (swarm: EncryptionCase["swarm"], error: Error) =>
    applyEncryption(encryptionStep({ ...NEW, swarm }), { call: () => Promise.reject(error) });
  const refusal = new InvalidParameterError("n1 has no WireGuard");
  await assert.rejects(apply(ENCRYPTED, refusal), /nothing is copied.*n1 has no WireGuard/);
  assert.match(await apply(PUBLIC, refusal), /OFF, because n1 has no WireGuard/);
  await assert.rejects(apply(PUBLIC, new UnavailableError("no leader")), /no leader/);
});
