import assert from "node:assert/strict";
import { test } from "node:test";
import { makeNetwork, makeNode } from "../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { ingressWithIPv6 } from "./ingress-ipv6.ts";

const noRoutes = () => [];

async function meshOf(...addresses: readonly string[]) {
  const store = createMemoryStore();
  await store.update((tx) => {
    const node = makeNode();
    const description = node.description && { ...node.description, addresses };
    tx.put("node", description === undefined ? node : { ...node, description });
    tx.put("network", makeNetwork());
  });
  return store;
}

test("the mesh gets IPv6 once, with the first member that has an IPv6 address", async () => {
  const without = await meshOf("192.168.99.100");
  assert.equal(ingressWithIPv6(without.view(), noRoutes), undefined);

  const store = await meshOf("192.168.99.100", "fd99::100");
  const network = ingressWithIPv6(store.view(), noRoutes);
  assert.ok(network);
  assert.equal(network.spec.ipv6Enabled, true);
  assert.match(network.ipam.config.at(-1)?.subnet ?? "", /^fd[0-9a-f:]+::\/64$/);
  await store.update((tx) => tx.put("network", network));
  assert.equal(ingressWithIPv6(store.view(), noRoutes), undefined);
});

test("a host whose routes cover all unique local prefixes is reported", async () => {
  const store = await meshOf("fd99::100");
  assert.throws(
    () => ingressWithIPv6(store.view(), () => ["fd00::/9", "fd80::/9"]),
    /make them narrower/,
  );
});
