/** Clients since API 1.52 parse addresses, networks and times; one wrong value fails the whole command. */
import assert from "node:assert/strict";
import { isIP } from "node:net";
import { it } from "node:test";
import type { NetworkID } from "../../base/ids.ts";
import {
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import { ask } from "./testing/fake-engine-api.ts";
import { NODE_ID } from "./testing/fake-manager.ts";
import { LoopbackApi } from "./testing/loopback-api.ts";

/** The Go types of fields, by name. "" is Go's zero of the first two. */
const FIELDS: Readonly<Record<string, "address" | "network" | "time">> = {
  VIP: "address",
  EndpointIP: "address",
  IP: "address",
  Gateway: "address",
  Nameservers: "address",
  Subnet: "network",
  IPRange: "network",
  Range: "network",
  Addresses: "network",
  DefaultAddrPool: "network",
  IPv4Address: "network",
  IPv6Address: "network",
  Created: "time",
  CreatedAt: "time",
  UpdatedAt: "time",
  Timestamp: "time",
  StartedAt: "time",
  CompletedAt: "time",
  LastExecution: "time",
};

const PATHS = [
  "/services?status=true",
  "/services/web?insertDefaults=true",
  "/services/robin",
  "/tasks",
  "/nodes",
  "/swarm",
  "/secrets",
  "/configs",
  "/networks",
  "/networks/lan?verbose=true",
  "/networks/ingress?verbose=true",
  "/networks/host?scope=swarm",
  "/info",
];

async function populate({ backend, engine }: LoopbackApi): Promise<void> {
  const networkID = "lan1" as NetworkID;
  const attachment = {
    network: { id: networkID, name: "lan", overlay: true },
    addresses: [],
  } as const;
  await backend.store.update((tx) => {
    const lan = makeOverlay({ id: networkID, name: "lan" });
    const [config] = lan.ipam.config;
    assert.ok(config !== undefined);
    const ipam = { ...lan.ipam, config: [{ ...config, ipRange: config.subnet }] };
    tx.put("network", { ...lan, ipam });
    tx.put("node", makeNode({ hostname: "n2" }));
    const dnsConfig = { nameservers: ["8.8.8.8", "resolver", "fd00::1"] };
    const task = {
      networks: [{ target: networkID }],
      containerSpec: { image: "nginx", dnsConfig },
    };
    const port = makePort({ publishedPort: 8080 });
    const spec = { mode: "vip", ports: [port] } as const;
    const virtualIPs = [{ networkID, addr: "10.0.1.2/24" }];
    const endpoint = { spec, ports: [port], virtualIPs };
    const updateStatus = { state: "updating", message: "" } as const;
    tx.put("service", makeService({ id: "s1", name: "web", task, endpoint, updateStatus }));
    tx.put("service", makeService({ id: "s2", name: "robin", task }));
    const networksAttachments = [{ ...attachment, addresses: ["10.0.1.3/24"] }];
    tx.put("task", makeTask({ serviceID: "s1", nodeID: NODE_ID, networksAttachments }));
    tx.put("task", makeTask({ serviceID: "s2", networksAttachments: [attachment] }));
  });
  engine.answers.set("GET /networks", [200, "[]"]);
  engine.answers.set("GET /info", [200, "{}"]);
}

it("every address, network and time is one that Docker's CLI 29 can read", async () => {
  await using api = await LoopbackApi.start();
  await populate(api);
  const seen = new Set<string>();
  for (const path of PATHS) {
    const { status, json, text } = await ask(api.host, path);
    assert.equal(status, 200, `${path}: ${text}`);
    check(json, path, seen);
  }
  for (const field of ["VIP", "Nameservers", "Range", "IPRange", "Addresses", "Gateway"]) {
    assert.ok(seen.has(field), `no answer has ${field}`);
  }
});

function check(value: unknown, path: string, seen: Set<string>, name = ""): void {
  if (Array.isArray(value)) {
    for (const item of value) check(item, path, seen, name);
  } else if (typeof value === "object" && value !== null) {
    for (const [key, item] of Object.entries(value)) check(item, path, seen, key);
  } else if (typeof value === "string" && name in FIELDS) {
    seen.add(name);
    assert.ok(isReadable(value, FIELDS[name]), `${path}: ${name} is ${JSON.stringify(value)}`);
  }
}

function isReadable(value: string, type: string | undefined): boolean {
  if (type === "time") return /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z$/.test(value);
  if (value === "" || type === "address") return value === "" || isIP(value) !== 0;
  const [address = "", length = ""] = value.split("/");
  return isIP(address) !== 0 && /^\d{1,3}$/.test(length);
}
