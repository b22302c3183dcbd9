import assert from "node:assert/strict";
import { test } from "node:test";
import type { Node, ServiceSpec } from "../../../shared/cluster/objects.ts";
import {
  makeNode,
  makePort,
  makeService,
  makeTaskSpec,
} from "../../../shared/cluster/testing/factories.ts";
import { balanceWarnings } from "./balance-causes.ts";

const STICKY = { "weft.balance.sticky": "client" };
const NEAR = { "weft.balance.prefer": "node" };
const ZONE = { "weft.balance.prefer": "zone" };
const HOST_PORT = makePort({ publishMode: "host", publishedPort: 81 });
const IN_OVERLAY = makeTaskSpec({ networks: [{ target: "lan" }] });

function warningsOf(spec: Partial<ServiceSpec>, nodes: readonly Node[] = [makeNode()]): string {
  return balanceWarnings(makeService({ ports: [makePort()], spec }).spec, nodes).join("\n");
}

test("labels that work get no warning", () => {
  const noPorts = { mode: "vip", ports: [] } as const;
  assert.equal(warningsOf({}), "");
  assert.equal(warningsOf({ labels: STICKY }), "");
  assert.equal(warningsOf({ labels: NEAR, endpointSpec: noPorts, taskTemplate: IN_OVERLAY }), "");
  assert.equal(warningsOf({ labels: ZONE }, [makeNode(), makeNode({ labels: { zone: "a" } })]), "");
  const both = { mode: "vip", ports: [makePort(), HOST_PORT] } as const;
  assert.equal(warningsOf({ labels: NEAR, endpointSpec: both }), "");
});

test("a label that clients bypass is named with the reason", () => {
  const at = (mode: "vip" | "dnsrr", ...ports: (typeof HOST_PORT)[]) => ({ mode, ports });
  const cases: readonly [Partial<ServiceSpec>, RegExp][] = [
    [{ labels: STICKY, endpointSpec: at("vip", makePort(), HOST_PORT) }, /sticky .* host-mode/],
    [{ labels: NEAR, endpointSpec: at("vip", HOST_PORT) }, /prefer has no effect on host-mode/],
    [{ labels: NEAR, endpointSpec: at("dnsrr"), taskTemplate: IN_OVERLAY }, /mode dnsrr/],
    [{ labels: STICKY, endpointSpec: at("vip") }, /no published port and no virtual IP/],
  ];
  for (const [spec, text] of cases) assert.match(warningsOf(spec), text);
});

test("a preference is questioned with a floating address, and without its node label", () => {
  const labels = { ...NEAR, "weft.publish.floating": "192.168.99.50" };
  assert.match(warningsOf({ labels }), /all clients of the floating address 192.168.99.50/);
  assert.match(warningsOf({ labels: ZONE }), /no node has the label zone.*--label-add zone=VALUE/);
});
