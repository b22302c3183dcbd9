import assert from "node:assert/strict";
import { test } from "node:test";
import { FLOATING_ADDRESSES_MAX } from "../../../shared/cluster/labels/floating-values.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import {
  makeNetwork,
  makeNode,
  makePort,
  makeService,
} from "../../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { checkFloatingAddresses } from "./floating-addresses.ts";

function specWith(address: string, ports = [makePort()]): ServiceSpec {
  return { ...makeService({ ports }).spec, labels: { [LABELS.floating.name]: address } };
}

test("a floating address needs a port in the mesh, must be free, and stays updatable", async () => {
  const [store, node, ingress] = [createMemoryStore(), makeNode(), makeNetwork()];
  await store.update((tx) => {
    tx.put("node", node);
    tx.put("network", ingress);
    for (let at = 0; at < FLOATING_ADDRESSES_MAX; at++) {
      tx.put("service", { ...makeService({ id: `s${at}` }), spec: specWith(`172.30.0.${at}`) });
    }
  });
  const check = (spec: ServiceSpec, stored?: ServiceSpec) => () =>
    checkFloatingAddresses(store.view(), spec, stored);
  const own = specWith(node.status.addr);
  const inIngress = (ingress.ipam.config[0]?.subnet ?? "").replace(/0\/\d+$/, "9");
  check(specWith("172.30.0.1"))();
  check(own, own)();
  assert.throws(check(own), /is an address of node /);
  assert.throws(check(specWith(inIngress)), /is in the ingress network /);
  assert.throws(check(specWith("172.30.1.1")), /128 floating addresses at most/);
  const hostMode = [makePort({ publishMode: "host" })];
  assert.throws(check(specWith("172.30.0.1", hostMode)), /publishes no port in the routing mesh/);
});
