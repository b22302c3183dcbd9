import assert from "node:assert/strict";
import { test } from "node:test";
import { systemRandom } from "../../base/random.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { eventually, LoopbackCluster } from "../../daemon/testing/loopback-cluster.ts";
import { CertificateRenewer } from "../../shared/certificates/certificate-renewer.ts";
import { newKeyAndRequest } from "../../shared/certificates/certificate-request.ts";
import { requestLateRenewal } from "../../shared/certificates/client.ts";
import { isValidAt } from "../../shared/certificates/node-certificates.ts";
import type { NodeRole } from "../../shared/cluster/objects.ts";
import { verifyRequest } from "./root-ca.ts";

const DAY_MS = 86_400_000;

/** A member whose certificate, from this cluster or from `issuer`, expired ten days ago. */
async function expiredNode(cluster: LoopbackCluster, issuer = cluster) {
  const certificates = await cluster.join("n1");
  const { identity } = certificates;
  const { key, request } = newKeyAndRequest();
  const dates = { validityMs: 90 * DAY_MS, now: Date.now() - 100 * DAY_MS };
  const certificate = await issuer.rootCA.issue({
    request: await verifyRequest(request),
    identity,
    ...dates,
  });
  if (issuer === cluster) await certificates.renew(key, certificate);
  const renewer = new CertificateRenewer({
    certificates,
    managers: () => [cluster.addr],
    clock: pacedClock,
    random: systemRandom,
    log: cluster.log,
  });
  const setRole = (role: NodeRole) =>
    cluster.store.update((tx) => {
      const node = tx.get("node", identity.nodeID) ?? assert.fail();
      tx.put("node", { ...node, spec: { ...node.spec, role } });
    });
  return { certificates, renewer, setRole, certificate, request };
}

test("a worker's expired certificate is renewed with a join token, and not without", async () => {
  await using cluster = await LoopbackCluster.start();
  const { certificates, renewer } = await expiredNode(cluster);
  const { identity } = certificates;
  await assert.rejects(renewer.renew(), /A valid join token is necessary/);
  await assert.rejects(renewer.renewWithToken("SWMTKN-1-wrong"), /A valid join token is necessary/);
  await renewer.renewWithToken(cluster.cluster.joinTokens.worker);
  assert.deepEqual(certificates.identity, identity);
  assert.ok(isValidAt(certificates.material.certificate, Date.now()));
  const { session } = cluster.startAgentWith(certificates, {});
  await eventually("a session", () => session.isOpen);
});

test("the workers' token renews neither a promoted node nor a removed one", async () => {
  await using cluster = await LoopbackCluster.start();
  const { certificates, renewer, setRole } = await expiredNode(cluster);
  const token = cluster.cluster.joinTokens.worker;
  await setRole("manager");
  await assert.rejects(renewer.renewWithToken(token), /use the managers' token/);
  await cluster.store.update((tx) => tx.delete("node", certificates.identity.nodeID));
  await assert.rejects(renewer.renewWithToken(token), /was removed from the cluster/);
});

test("a token renews only a certificate of this cluster, for the key of the request", async () => {
  await using cluster = await LoopbackCluster.start();
  await using other = await LoopbackCluster.start();
  const { certificates, certificate: foreign, request } = await expiredNode(cluster, other);
  const { material } = certificates;
  const call = { addr: cluster.addr, deadlineMs: 30_000, token: cluster.cluster.joinTokens.worker };
  for (const certificate of [foreign, material.certificate, "", "no certificate"]) {
    const renewal = requestLateRenewal({
      ...call,
      request,
      material: { ...material, certificate },
    });
    await assert.rejects(renewal, /not this cluster's, or is for another key/);
  }
});
