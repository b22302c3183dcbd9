import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { Clock } from "../../base/clock.ts";
import { systemRandom } from "../../base/random.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { NEEDS_OPENSSL } from "../../base/testing/openssl.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import {
  endpointState,
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
  publish,
} from "../../daemon/testing/loopback-cluster.ts";
import { CertificateRenewer } from "../../shared/certificates/certificate-renewer.ts";
import { newKeyAndRequest } from "../../shared/certificates/certificate-request.ts";
import { identityOfCertificate, type NodeIdentity } from "../../shared/certificates/identity.ts";
import { parseJoinToken, rootDigest } from "../../shared/certificates/join-token.ts";
import { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { issuerOf } from "../../shared/certificates/tls-info.ts";
import { ExternalCA } from "./external-ca.ts";
import { createRootCA, verifyRequest } from "./root-ca.ts";
import { type RootChange, RootRotator } from "./root-rotation.ts";
import { CfsslServer } from "./testing/cfssl-server.ts";

const DAY_MS = 86_400_000;
const KEEP: RootChange = { forceRotate: 0, signingCACert: "", signingCAKey: "" };

/** A cluster in which the manager's node has an agent like the others. */
async function rotatable(context: TestContext, clock: Clock = pacedClock) {
  const cluster = await LoopbackCluster.start();
  const rotator = new RootRotator({ store: cluster.store, clock, log: cluster.log });
  rotator.start();
  const renewers: CertificateRenewer[] = [];
  const startNode = (certificates: NodeCertificates): LoopbackAgent => {
    const renewer = new CertificateRenewer({
      certificates,
      managers: () => [cluster.addr],
      clock: pacedClock,
      random: systemRandom,
      log: cluster.log,
    });
    renewer.start();
    renewers.push(renewer);
    return cluster.startAgentWith(certificates, {
      onTrust: (trust) => renewer.follow(trust),
    });
  };
  context.after(async () => {
    for (const renewer of renewers) await renewer.stop();
    await rotator.stop();
    await cluster[Symbol.asyncDispose]();
  });
  startNode(cluster.certificates);
  const rotate = (asked: Partial<RootChange>) =>
    rotator.change({ ...KEEP, ...asked }, (plan) =>
      cluster.store.update((tx) => {
        const { rootRotation: _before, ...rest } = cluster.cluster;
        const { forceRotate = 0, externalCAs = [] } = asked;
        const caConfig = { ...rest.spec.caConfig, forceRotate, externalCAs };
        tx.put("cluster", { ...rest, ...plan, spec: { ...rest.spec, caConfig } });
      }),
    );
  const isOver = (root: string) => () =>
    cluster.cluster.rootRotation === undefined && cluster.cluster.rootCACertificate === root;
  return { cluster, rotator, rotate, startNode, isOver };
}

/** The root that the nodes change to. Empty without a rotation. */
const nextRoot = (cluster: LoopbackCluster): string =>
  cluster.cluster.rootRotation?.certificate ?? "";
const keysOf = (cluster: LoopbackCluster) =>
  (cluster.store.secrets.get("ca-key") ?? "").split("-----BEGIN").length - 1;

test("every node changes to the new root while its session and endpoints stay", async (context) => {
  const { cluster, rotate, startNode } = await rotatable(context);
  const agents = [startNode(await cluster.join("n1")), startNode(await cluster.join("n2"))];
  await eventually("sessions", () => agents.every(({ mesh }) => mesh !== undefined));
  await publish(cluster, agents);
  const before = cluster.cluster;
  await rotate({ forceRotate: 1 });
  assert.notEqual(nextRoot(cluster), "");
  await eventually("rotated", () => cluster.cluster.rootRotation === undefined);
  const { rootCACertificate, joinTokens } = cluster.cluster;
  assert.notEqual(rootCACertificate, before.rootCACertificate);
  for (const role of ["worker", "manager"] as const) {
    assert.equal(parseJoinToken(joinTokens[role]).digest, rootDigest(rootCACertificate));
    assert.notEqual(joinTokens[role], before.joinTokens[role]);
  }
  await eventually("the old key is deleted", () => keysOf(cluster) === 1);
  for (const certificates of [cluster.certificates, ...agents.map((agent) => agent.certificates)]) {
    await eventually(
      "the old root is forgotten",
      () => certificates.material.rootCertificate === rootCACertificate,
    );
    const leaf = new X509Certificate(certificates.material.certificate);
    assert.ok(leaf.verify(new X509Certificate(rootCACertificate).publicKey));
    assert.deepEqual(
      NodeCertificates.load(certificates.directory)?.material,
      certificates.material,
    );
  }
  for (const agent of agents) {
    assert.equal(endpointState(agent), "live");
    assert.ok(!agent.logged.some((line) => line.includes("session lost")), agent.logged.join(""));
  }
  // During the rotation, nodes can join and return as before.
  await assert.rejects(cluster.join("n3", "worker", before.joinTokens.worker), {
    message: /remote CA does not match fingerprint/,
  });
  await cluster.join("n4");
  await cluster.stopManager();
  await cluster.startManager();
  await eventually("sessions again", () => cluster.dispatcher.sessions === 3);
});

test("a rotation waits for a node that is away, which returns with its tasks", async (context) => {
  const { cluster, rotate, startNode, isOver } = await rotatable(context);
  const away = await cluster.join("away");
  const here = startNode(await cluster.join("here"));
  await eventually("session", () => here.mesh !== undefined);
  const { rootCACertificate: old, joinTokens } = cluster.cluster;
  await rotate({ forceRotate: 1 });
  const next = nextRoot(cluster);
  const issuer = issuerOf(next).certIssuerPublicKey;
  await eventually("who is here has turned", () => {
    const node = cluster.store.view().get("node", here.nodeID);
    return node?.description?.tlsInfo?.certIssuerPublicKey === issuer;
  });
  assert.equal(cluster.cluster.rootCACertificate, old);
  assert.equal(here.certificates.material.rootCertificate, old + next, "both are trusted");
  assert.deepEqual(cluster.cluster.joinTokens, joinTokens, "tokens name the old root still");
  // A manager that restarts during the rotation continues it, and a node can join.
  await cluster.stopManager();
  await cluster.startManager();
  const late = startNode(await cluster.join("late"));
  await eventually("the late one's session", () => late.mesh !== undefined);
  assert.ok(cluster.cluster.rootRotation !== undefined);
  const back = startNode(away);
  await eventually("rotated", isOver(next));
  assert.ok(back.mesh !== undefined);
});

test("a rotation does not wait for a removed node, whose old certificate is refused", async (context) => {
  const { cluster, rotate, startNode, isOver } = await rotatable(context);
  const gone = await cluster.join("gone");
  await rotate({ forceRotate: 1 });
  const next = nextRoot(cluster);
  await cluster.store.update((tx) => tx.delete("node", gone.identity.nodeID));
  await eventually("rotated", isOver(next));
  await eventually(
    "the manager trusts the new root alone",
    () => cluster.certificates.material.rootCertificate === next,
  );
  const stranger = startNode(gone);
  await eventually("refused", () =>
    cluster.logged.some((line) => line.includes("certificate refused")),
  );
  assert.equal(stranger.mesh, undefined);
  // The node still trusts its manager, which presents the old root's signature.
  await eventually("the reason", () =>
    /has replaced its root without this node/.test(stranger.session.certificateProblem),
  );
});

test("a rotation does not wait for a node that has left", async (context) => {
  const { cluster, rotate, startNode } = await rotatable(context);
  const agent = startNode(await cluster.join("n1"));
  await eventually("session", () => agent.mesh !== undefined);
  await agent.session.leave();
  const { rootCACertificate } = cluster.cluster;
  await rotate({ forceRotate: 1 });
  await eventually("rotated", () => cluster.cluster.rootRotation === undefined);
  assert.notEqual(cluster.cluster.rootCACertificate, rootCACertificate);
  const { description } = cluster.store.view().get("node", agent.nodeID) ?? {};
  assert.equal(description?.tlsInfo?.trustRoot, cluster.cluster.rootCACertificate);
});

test("a second rotation replaces the first one, and can return to the old root", async (context) => {
  const { cluster, rotate, startNode, isOver } = await rotatable(context);
  const away = await cluster.join("away");
  const here = startNode(await cluster.join("here"));
  await eventually("session", () => here.mesh !== undefined);
  const issuedBy = (root: string) => () =>
    here.certificates.tlsInfo.certIssuerPublicKey === issuerOf(root).certIssuerPublicKey;
  const first = cluster.cluster.rootCACertificate;
  const firstKey = cluster.store.secrets.get("ca-key") ?? "";
  for (const forceRotate of [1, 2]) {
    await rotate({ forceRotate });
    await eventually("turned", issuedBy(nextRoot(cluster)));
  }
  const second = nextRoot(cluster);
  await rotate({ forceRotate: 2 });
  assert.equal(cluster.cluster.rootRotation?.certificate, second, "nothing new was asked");
  await rotate({ forceRotate: 3, signingCACert: first, signingCAKey: firstKey });
  assert.equal(nextRoot(cluster), "");
  await eventually("turned back", issuedBy(first));
  assert.equal(here.certificates.material.rootCertificate, first);
  await eventually("keys of roots that came to nothing are forgotten", () => keysOf(cluster) === 1);
  startNode(away);
  await rotate({ forceRotate: 4 });
  await eventually("rotated at last", isOver(nextRoot(cluster)));
});

const OWN_ROOTS = {
  rsa: ["-newkey", "rsa:2048"],
  "P-384, with a name of its own": ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:secp384r1"],
};

for (const [name, keyOptions] of Object.entries(OWN_ROOTS)) {
  test(`a root of the user's own: ${name}`, NEEDS_OPENSSL, async (context) => {
    const { cluster, rotate, startNode, isOver } = await rotatable(context);
    const agent = startNode(await cluster.join("n1"));
    await eventually("session", () => agent.mesh !== undefined);
    const own = ownRoot(context, keyOptions);
    await rotate({ forceRotate: 1, signingCACert: own.certificate, signingCAKey: own.key });
    await eventually("rotated", isOver(own.certificate));
    await rotate({ forceRotate: 2 });
    await eventually("and on to one of the cluster's", isOver(nextRoot(cluster)));
    assert.ok(!agent.logged.some((line) => line.includes("session lost")));
  });
}

test(
  "an expiring root is replaced in time, and no session ends",
  NEEDS_OPENSSL,
  async (context) => {
    const clock = new FakeClock(Date.now());
    const { cluster, rotate, startNode, isOver } = await rotatable(context, clock);
    const agent = startNode(await cluster.join("n1"));
    await eventually("session", () => agent.mesh !== undefined);
    const own = ownRoot(context, ["-newkey", "rsa:2048", "-days", "400"]);
    await rotate({ forceRotate: 1, signingCACert: own.certificate, signingCAKey: own.key });
    await eventually("rotated", isOver(own.certificate));
    clock.advance(320 * DAY_MS);
    const next = await eventually("rotated again", () => {
      const { rootCACertificate, rootRotation } = cluster.cluster;
      return (
        rootRotation === undefined && rootCACertificate !== own.certificate && rootCACertificate
      );
    });
    assert.ok(Date.parse(new X509Certificate(next).validTo) > Date.now() + 5_000 * DAY_MS);
    assert.ok(!agent.logged.some((line) => line.includes("session lost")));
  },
);

test(
  "an external authority signs for its root, and the managers can take over again",
  NEEDS_OPENSSL,
  async (context) => {
    const { cluster, rotate, startNode, isOver } = await rotatable(context);
    startNode(await cluster.join("n1"));
    const own = ownRoot(context, ["-newkey", "rsa:2048"]);
    await using server = await CfsslServer.start(own);
    const external = { protocol: "cfssl", url: server.url, caCert: own.certificate } as const;
    const change = { forceRotate: 1, signingCACert: own.certificate, externalCAs: [external] };
    server.refusal = "not today";
    await assert.rejects(rotate(change), { message: /reachable external CA .*: not today$/ });
    server.refusal = undefined;
    const elsewhere = { ...external, url: "http://127.0.0.1:1/" };
    await rotate({ ...change, externalCAs: [elsewhere, external] });
    await eventually("external", isOver(own.certificate));
    await eventually("the managers have no key", () => keysOf(cluster) === 0);
    const signed = server.signed;
    startNode(await cluster.join("n2"));
    assert.equal(server.signed, signed + 1);
    await assert.rejects(rotate({ forceRotate: 1 }), { message: /at least one valid, reachable/ });
    // The external authority signs the next root, so that nodes accept it.
    await rotate({ forceRotate: 2, externalCAs: [external] });
    await eventually("own root again", () => {
      const { rootRotation, rootCACertificate } = cluster.cluster;
      return rootRotation === undefined && rootCACertificate !== own.certificate;
    });
    assert.equal(keysOf(cluster), 1);
  },
);

test("an external authority's wrong certificates are refused", NEEDS_OPENSSL, async (context) => {
  const [own, other] = [
    ownRoot(context, ["-newkey", "rsa:2048"]),
    ownRoot(context, ["-newkey", "rsa:2048"]),
  ];
  await using server = await CfsslServer.start(other);
  const { request } = newKeyAndRequest();
  const identity = { nodeID: "n", clusterID: "c", role: "worker" } as unknown as NodeIdentity;
  const init = {
    request: await verifyRequest(request),
    identity,
    validityMs: DAY_MS,
    now: Date.now(),
  };
  await assert.rejects(new ExternalCA(own.certificate, [server.url]).issue(init), {
    message: /^external CA http.*: it returned a certificate with another issuer$/,
  });
  const issued = await new ExternalCA(other.certificate, [server.url]).issue(init);
  assert.deepEqual(identityOfCertificate(issued), identity);
});

test("an unsuitable root is refused, and nothing has changed", NEEDS_OPENSSL, async (context) => {
  const { cluster, rotate } = await rotatable(context);
  // Keeps the rotation from ending too early.
  await cluster.join("away");
  const own = ownRoot(context, ["-newkey", "rsa:2048"]);
  const other = ownRoot(context, ["-newkey", "rsa:2048"]);
  const short = ownRoot(context, ["-newkey", "rsa:2048", "-days", "30"]);
  const leaf = ownRoot(context, [
    "-newkey",
    "rsa:2048",
    "-addext",
    "basicConstraints=critical,CA:FALSE",
  ]);
  const weak = ownRoot(context, ["-newkey", "rsa:1024"]);
  const before = cluster.cluster;
  const keys = cluster.store.secrets.get("ca-key");
  for (const [signingCACert, signingCAKey, message] of [
    ["", own.key, /the signing CA cert must also be provided/],
    [own.certificate, "", /at least one valid, reachable external CA/],
    ["nonsense", own.key, /invalid root certificates: .*Failed to parse certificate/],
    [own.certificate + other.certificate, own.key, /cannot contain multiple certificates/],
    [own.certificate, other.key, /certificate key mismatch/],
    [own.certificate, "nonsense", /malformed private key/],
    [short.certificate, short.key, /expires too soon/],
    [leaf.certificate, leaf.key, /no certificate authority's/],
    [weak.certificate, weak.key, /ECDSA .* or RSA with 2048 bits or more, not rsa 1024/],
  ] as const) {
    await assert.rejects(rotate({ forceRotate: 1, signingCACert, signingCAKey }), {
      code: "invalid_parameter",
      message,
    });
  }
  assert.equal(cluster.cluster, before);
  assert.equal(cluster.store.secrets.get("ca-key"), keys);
});

/** A root made with OpenSSL, as a user does. */
function ownRoot(context: TestContext, options: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), "weft-own-root-"));
  context.after(() => rmSync(directory, { recursive: true }));
  const named = ["-subj", "/O=Example/CN=own root", "-keyout", "ca.key", "-out", "ca.crt"];
  const days = options.includes("-days") ? [] : ["-days", "3650"];
  execFileSync("openssl", ["req", "-x509", "-nodes", ...named, ...days, ...options], {
    cwd: directory,
    stdio: "pipe",
  });
  const read = (file: string) => readFileSync(join(directory, file), "utf8");
  return { certificate: read("ca.crt"), key: read("ca.key") };
}

test("roots that a full disk refused are stored later, without another message", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  const clock = new FakeClock();
  const renewer = new CertificateRenewer({
    certificates,
    managers: () => [cluster.addr],
    clock,
    random: systemRandom,
    log: cluster.log,
  });
  const { certificate } = await createRootCA(clock.now());
  const issuer = cluster.rootCA.certificate;
  const roots = issuer + certificate;
  const inTheWay = join(certificates.directory, "swarm-root-ca.crt.new");
  mkdirSync(inTheWay);
  renewer.follow({ roots, issuer, renewWithinMs: 100 });
  assert.equal(certificates.material.rootCertificate, issuer);
  rmdirSync(inTheWay);
  clock.advance(60_000);
  assert.equal(certificates.material.rootCertificate, roots);
  await renewer.stop();
  assert.deepEqual(clock.pending(), []);
});
