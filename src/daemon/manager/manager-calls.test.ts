import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../base/clock.ts";
import { createManagerCertificates, openClusterCA } from "../../manager/ca/cluster-ca.ts";
import { makeNode } from "../../shared/cluster/testing/factories.ts";
import { LoopbackManagers } from "../testing/loopback-managers.ts";
import { callManager } from "./manager-calls.ts";

test("a demoted member's certificate gets no keys, and releases only its own node", async () => {
  await using managers = new LoopbackManagers();
  const { role, addr, certificates } = await managers.init(true);
  const { nodeID: other, clusterID } = certificates.identity;
  const node = makeNode({ role: "worker" });
  const own = node.id;
  await managers.update((tx) => tx.put("node", node));
  const demoted = await createManagerCertificates({
    rootCA: openClusterCA(role.store),
    nodeID: own,
    clusterID,
    directory: `${managers.directory}/demoted`,
    validityMs: 3_600_000,
    clock: systemClock,
  });
  const refused = { name: "ForbiddenError" };
  await assert.rejects(callManager({ addr }, demoted, "release", { nodeID: other }), refused);
  for (const nodeID of [other, own]) {
    await assert.rejects(callManager({ addr }, demoted, "admit", { nodeID, addr }), refused);
  }
  await assert.rejects(callManager({ addr }, demoted, "keys", role.keys.shared), refused);
  assert.equal(role.replicated, undefined, "a refused admission has moved the store to etcd");
  assert.deepEqual(await callManager({ addr }, demoted, "release", { nodeID: own }), {});
});
