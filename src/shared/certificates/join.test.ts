import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readdirSync, statSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { delay } from "../../base/clock.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { seededRandom } from "../../base/testing/seeded-random.ts";
import { eventually, LoopbackCluster } from "../../daemon/testing/loopback-cluster.ts";
import { createClusterCA, rotateJoinToken } from "../../manager/ca/cluster-ca.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { makeClusterSpec, makeNetwork } from "../cluster/testing/factories.ts";
import { CertificateRenewer, renewalTime } from "./certificate-renewer.ts";
import { certificatesDirectory, joinCluster, keepJoinKey } from "./join.ts";
import { newJoinToken, parseJoinToken } from "./join-token.ts";
import { NodeCertificates } from "./node-certificates.ts";

const DAY_MS = 86_400_000;

test("refusals have Docker's texts, and nothing is left of them", async () => {
  await using cluster = await LoopbackCluster.start();
  const good = cluster.cluster.joinTokens.worker;
  const otherSecret = newJoinToken(cluster.rootCA.certificate);
  const { rootCA: otherCA } = await createClusterCA(createMemoryStore(), pacedClock);
  const otherCluster = newJoinToken(otherCA.certificate);
  const { digest } = parseJoinToken(otherCluster);
  const before = cluster.store.view().list("node").length;
  const cases = [
    ["bad", cluster.addr, "invalid join token"],
    [
      otherSecret,
      cluster.addr,
      "rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster",
    ],
    [otherCluster, cluster.addr, `remote CA does not match fingerprint. Expected: ${digest}`],
    [
      good,
      "127.0.0.1:1",
      'rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing dial tcp 127.0.0.1:1: connect: connection refused"',
    ],
  ] as const;
  const dataDir = join(cluster.directory, "n1");
  for (const [token, addr, message] of cases) {
    const joining = joinCluster({
      remoteAddrs: [addr],
      token,
      availability: "active",
      advertiseAddr: "",
      dataDir,
      clock: pacedClock,
    });
    await assert.rejects(joining, { message });
  }
  assert.equal(cluster.store.view().list("node").length, before);
  assert.ok(!existsSync(dataDir));
});

test("a joining node has the role and address that it asked for", async () => {
  await using cluster = await LoopbackCluster.start();
  const dataDir = join(cluster.directory, "n1");
  const certificates = await joinCluster({
    // The first address has no manager, so the node tries the next one.
    remoteAddrs: ["127.0.0.1:1", cluster.addr],
    token: cluster.cluster.joinTokens.worker,
    availability: "drain",
    advertiseAddr: "192.168.99.101",
    dataDir,
    clock: pacedClock,
  });
  const node = cluster.store.view().get("node", certificates.identity.nodeID);
  assert.deepEqual(node?.spec, { labels: {}, role: "worker", availability: "drain" });
  assert.deepEqual(node?.status, { state: "unknown", addr: "192.168.99.101" });
  assert.deepEqual(readdirSync(join(dataDir, "certificates")).sort(), [
    "swarm-node.crt",
    "swarm-node.key",
    "swarm-root-ca.crt",
  ]);
});

test("a host whose own network overlaps with the cluster's is refused, and both are named", async () => {
  await using cluster = await LoopbackCluster.start();
  const ingress = makeNetwork();
  const subnet = "fd5a:9c3e:71b2::/64";
  const config = [...ingress.ipam.config, { subnet, gateway: "fd5a:9c3e:71b2::1" }];
  const network = { ...ingress, ipam: { ...ingress.ipam, config } };
  await cluster.store.update((tx) => tx.put("network", network));
  const before = cluster.store.view().list("node").length;
  const joinWith = (hostRoutes: readonly string[]) =>
    joinCluster({
      remoteAddrs: [cluster.addr],
      token: cluster.cluster.joinTokens.worker,
      availability: "active",
      advertiseAddr: "",
      hostRoutes,
      dataDir: join(cluster.directory, "n1"),
      clock: pacedClock,
    });
  await assert.rejects(joinWith(["172.17.0.0/16", "10.255.128.0/20"]), {
    message:
      /route to 10\.255\.128\.0\/20, which overlaps with 10\.255\.0\.0\/16 of the cluster's network ingress/,
  });
  await assert.rejects(joinWith(["172.17.0.0/16", "fd00:1::/64", "fd5a:9c3e::/32"]), {
    message:
      /route to fd5a:9c3e::\/32, which overlaps with fd5a:9c3e:71b2::\/64 of the cluster's network ingress/,
  });
  assert.equal(cluster.store.view().list("node").length, before);
  // A user's network is separate from the hosts' networks and may use the same addresses.
  await cluster.store.update((tx) => {
    const { spec, ...network } = makeNetwork({ id: "app" });
    const config = [{ subnet: "172.20.0.0/16" }];
    const ipam = { driver: "default", config };
    tx.put("network", { ...network, spec: { ...spec, name: "app", ingress: false }, ipam });
  });
  await joinWith(["172.17.0.0/16", "172.20.0.0/16", "192.168.99.0/24", "fd00:1::/64"]);
});

test("a host with an address of the other IP family is refused, with the right family", async () => {
  await using cluster = await LoopbackCluster.start();
  await cluster.store.update((tx) => {
    const managerStatus = { leader: true, reachability: "reachable", addr: cluster.addr } as const;
    for (const node of tx.list("node")) tx.put("node", { ...node, managerStatus });
  });
  const joinAs = (advertiseAddr: string, dataPathAddr = "") =>
    joinCluster({
      remoteAddrs: [cluster.addr],
      token: cluster.cluster.joinTokens.worker,
      availability: "active",
      advertiseAddr,
      dataPathAddr,
      dataDir: join(cluster.directory, "n1"),
      clock: pacedClock,
    });
  await assert.rejects(joinAs("fd00::7"), {
    message: /nodes reach each other over IPv4, and fd00::7 is not such an address/,
  });
  await assert.rejects(joinAs("fe80::7"), { message: /invalid advertised address "fe80::7"/ });
  await assert.rejects(joinAs("192.168.99.7", "fd00::7"), {
    message: /tunnels go over IPv4, and fd00::7 is not such an address: .* --data-path-addr/,
  });
  await assert.rejects(joinAs("192.168.99.7", "eth1"), { message: /invalid data path address/ });
  const { identity } = await joinAs("192.168.99.7", "10.1.0.7");
  const { addr, dataPathAddr } = cluster.store.view().get("node", identity.nodeID)?.status ?? {};
  assert.deepEqual([addr, dataPathAddr], ["192.168.99.7", "10.1.0.7"]);
});

test("a repeated join with the same key is the same member", async () => {
  await using cluster = await LoopbackCluster.start();
  const dataDir = join(cluster.directory, "n1");
  const joining = (availability: "active" | "drain") =>
    joinCluster({
      remoteAddrs: [cluster.addr],
      token: cluster.cluster.joinTokens.worker,
      availability,
      advertiseAddr: "",
      dataDir,
      clock: pacedClock,
    });
  const directory = certificatesDirectory(dataDir);
  const first = await joining("active");
  const before = cluster.store.view().list("node").length;
  // The daemon ended during the join, and left the certificate.
  assert.equal((await joining("active")).identity.nodeID, first.identity.nodeID);
  NodeCertificates.remove(directory);
  keepJoinKey(directory, first.material.key);
  assert.equal(statSync(join(directory, "join.key")).mode & 0o777, 0o600);
  const second = await joining("drain");
  assert.equal(second.identity.nodeID, first.identity.nodeID);
  assert.equal(cluster.store.view().list("node").length, before);
  const node = cluster.store.view().get("node", first.identity.nodeID);
  assert.equal(node?.spec.availability, "drain");
  assert.ok(!existsSync(join(directory, "join.key")));
  NodeCertificates.remove(directory);
  const third = await joining("active");
  assert.notEqual(third.identity.nodeID, first.identity.nodeID);
});

test("a node joins once when its manager restarts before it has answered", async () => {
  await using cluster = await LoopbackCluster.start();
  const before = cluster.store.view().list("node").length;
  const [host, port] = cluster.addr.split(":");
  const connections = new Set<Socket>();
  const manager = createServer((socket) => {
    const behind = connect(Number(port), host);
    for (const each of [socket, behind]) {
      connections.add(each);
      each.on("error", () => {}).once("close", () => socket.destroy());
    }
    socket.pipe(behind).pipe(socket);
  });
  const listen = async (at: number) => {
    manager.listen(at, "127.0.0.1");
    await once(manager, "listening");
    return manager.address() as AddressInfo;
  };
  const { port: managerPort } = await listen(0);
  let isStarted = Promise.resolve();
  const unsubscribe = cluster.store.subscribe(() => {
    unsubscribe();
    manager.close();
    for (const socket of connections) socket.destroy();
    isStarted = delay(pacedClock, "restart", 700).then(
      async () => void (await listen(managerPort)),
    );
  });
  const { identity } = await joinCluster({
    remoteAddrs: [`127.0.0.1:${managerPort}`],
    token: cluster.cluster.joinTokens.worker,
    availability: "active",
    advertiseAddr: "",
    dataDir: join(cluster.directory, "n1"),
    clock: pacedClock,
  });
  await isStarted;
  manager.close();
  const nodes = cluster.store.view().list("node");
  assert.ok(nodes.some(({ id }) => id === identity.nodeID));
  assert.equal(nodes.length, before + 1);
});

test("a rotated token is refused, and the new one is accepted", async () => {
  await using cluster = await LoopbackCluster.start();
  const old = cluster.cluster.joinTokens.worker;
  await rotateJoinToken(cluster.store, "worker");
  await assert.rejects(cluster.join("n1", "worker", old), { message: /A valid join token/ });
  await cluster.join("n1");
});

test("a join to a host that is no manager fails after Docker's twenty seconds", async (context) => {
  const other = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve) => other.listen(0, "127.0.0.1", resolve));
  context.after(() => other.close());
  const { port } = other.address() as { port: number };
  await using cluster = await LoopbackCluster.start();
  // The clock jumps, so the 20 s are over after two attempts.
  let now = 0;
  const clock = {
    ...pacedClock,
    monotonic: () => (now += 11_000),
    timer: (_name: string, _delayMs: number, callback: () => void) => {
      setImmediate(callback);
      return { cancel: () => {} };
    },
  };
  const controller = new AbortController();
  const joining = joinCluster({
    remoteAddrs: [`127.0.0.1:${port}`],
    token: cluster.cluster.joinTokens.worker,
    availability: "active",
    advertiseAddr: "",
    dataDir: join(cluster.directory, "n1"),
    clock,
    signal: controller.signal,
  });
  await assert.rejects(joining, {
    message:
      /^Timeout was reached before node joined\. The manager at 127\.0\.0\.1:\d+ .*is open between/,
  });
});

test("a certificate is renewed in the second half of its life, and the session continues", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  await eventually("session", () => agent.mesh !== undefined);
  const { notBefore, notAfter } = agent.certificates.validity;
  const before = agent.certificates.material;
  const clock = new FakeClock(Date.now());
  const renewer = new CertificateRenewer({
    certificates: agent.certificates,
    managers: () => [cluster.addr],
    clock,
    random: seededRandom(1),
    log: cluster.log,
  });
  renewer.start();
  const life = notAfter - notBefore;
  clock.advance(notBefore + life * 0.49 - clock.now());
  assert.equal(agent.certificates.material, before, "not before half of its life");
  clock.advance(life * 0.32);
  await eventually("renewed", () => agent.certificates.material !== before);
  await renewer.stop();
  assert.notEqual(agent.certificates.material.key, before.key);
  assert.equal(agent.certificates.identity.nodeID, agent.nodeID);
  assert.ok(!agent.logged.some((line) => line.includes("session lost")));
});

test("a host whose clock is ahead pauses between two renewals", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  // By this clock, each new certificate is due for renewal already.
  const clock = new FakeClock(Date.now() + 80 * DAY_MS);
  let attempts = 0;
  const managers = () => {
    attempts += 1;
    return [cluster.addr];
  };
  const components = { certificates, managers, clock, random: seededRandom(1), log: cluster.log };
  const renewer = new CertificateRenewer(components);
  renewer.start();
  clock.advance(0);
  await eventually("the next renewal's timer", () => clock.pending().length > 0);
  clock.advance(59_000);
  await renewer.stop();
  assert.equal(attempts, 1);
});

/** As `docker swarm update --cert-expiry 24h`. */
const ONE_DAY = { nodeCertExpiry: DAY_MS * 1_000_000 };

test("a host that slept through its renewal time renews after it wakes up", async () => {
  const spec = makeClusterSpec({ caConfig: ONE_DAY });
  await using cluster = await LoopbackCluster.start({ cluster: { spec } });
  const certificates = await cluster.join("n1");
  const before = certificates.material;
  const clock = new FakeClock(Date.now());
  const managers = () => [cluster.addr];
  const renewer = new CertificateRenewer({
    certificates,
    managers,
    clock,
    random: seededRandom(1),
    log: cluster.log,
  });
  renewer.start();
  clock.set(0.9 * DAY_MS);
  clock.advance(60_000);
  await eventually("renewed", () => certificates.material !== before);
  await renewer.stop();
});

test("a certificate from a manager with a wrong clock does not replace a valid one", async () => {
  const clock = new FakeClock(Date.now());
  const spec = makeClusterSpec({ caConfig: ONE_DAY });
  await using cluster = await LoopbackCluster.start({ cluster: { spec }, clock });
  const certificates = await cluster.join("n1");
  const before = certificates.material;
  const managers = () => [cluster.addr];
  const renewer = new CertificateRenewer({
    certificates,
    managers,
    clock: pacedClock,
    random: seededRandom(1),
    log: cluster.log,
  });
  for (const wrongByMs of [-3 * DAY_MS, 3 * DAY_MS]) {
    clock.set(wrongByMs);
    await assert.rejects(renewer.renew(), { message: /not valid now: the clock of that manager/ });
    assert.equal(certificates.material, before);
    clock.set(-wrongByMs);
  }
  await renewer.renew();
  assert.notEqual(certificates.material, before);
  await renewer.stop();
});

test("a certificate for another role than the new one is not accepted", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  const before = certificates.material;
  const renewer = new CertificateRenewer({
    certificates,
    managers: () => [cluster.addr],
    clock: pacedClock,
    random: seededRandom(1),
    log: cluster.log,
  });
  await assert.rejects(renewer.renew("manager"), { message: /does not know this node's new role/ });
  assert.equal(certificates.material, before);
  await cluster.store.update((tx) => {
    const node = tx.get("node", certificates.identity.nodeID);
    assert.ok(node !== undefined);
    tx.put("node", { ...node, spec: { ...node.spec, role: "manager" } });
  });
  await renewer.renew("manager");
  assert.equal(certificates.identity.role, "manager");
  await renewer.stop();
});

/** An expiring certificate without a reachable manager, after the eighth failed attempt. The next one is far away. */
async function failedRenewals(
  cluster: LoopbackCluster,
  duringLast: (renewer: CertificateRenewer) => void = () => {},
) {
  const certificates = await cluster.join("n1");
  const before = certificates.material;
  const clock = new FakeClock(Date.now());
  let addr = "127.0.0.1:1";
  let onAsked = () => {};
  const renewer = new CertificateRenewer({
    certificates,
    managers: () => {
      queueMicrotask(onAsked);
      return [addr];
    },
    clock,
    random: seededRandom(1),
    log: cluster.log,
  });
  renewer.start();
  const failures = () =>
    cluster.logged.filter((line) => line.includes("certificate not renewed")).length;
  for (let waitMs = 74 * DAY_MS, time = 1; time <= 8; waitMs = 5_000 * 2 ** (time - 1), time++) {
    if (time === 8) onAsked = () => duringLast(renewer);
    clock.advance(waitMs);
    await eventually("another failure", () => failures() === time);
  }
  onAsked = () => {};
  addr = cluster.addr;
  return { clock, renewer, isRenewed: () => certificates.material !== before };
}

test("a renewal that failed for long is repeated as soon as a manager connects", async () => {
  await using cluster = await LoopbackCluster.start();
  const { clock, renewer, isRenewed } = await failedRenewals(cluster);
  renewer.requireIssuer(cluster.rootCA.certificate, 100);
  clock.advance(100);
  await eventually("renewed", isRenewed);
  await renewer.stop();
});

test("a renewal that fails while a manager connects is repeated soon", async () => {
  await using cluster = await LoopbackCluster.start();
  const { clock, renewer, isRenewed } = await failedRenewals(cluster, (tried) =>
    tried.requireIssuer(cluster.rootCA.certificate, 100),
  );
  clock.advance(5_000);
  await eventually("renewed", isRenewed);
  await renewer.stop();
});

test("new connections see a manager's new certificate, and old connections stay", async () => {
  await using cluster = await LoopbackCluster.start();
  const agent = await cluster.startAgent("n1");
  await eventually("session", () => agent.mesh !== undefined);
  const renewer = new CertificateRenewer({
    certificates: cluster.certificates,
    managers: () => [cluster.addr],
    clock: pacedClock,
    random: seededRandom(1),
    log: cluster.log,
  });
  await renewer.renew();
  await cluster.startAgent("n2");
  await eventually("both have sessions", () => {
    const nodes = cluster.store.view().list("node");
    return nodes.filter(({ status }) => status.state === "ready").length >= 2;
  });
  assert.ok(!agent.logged.some((line) => line.includes("session lost")));
});

test("a removed node gets no new certificate", async () => {
  await using cluster = await LoopbackCluster.start();
  const certificates = await cluster.join("n1");
  await cluster.store.update((tx) => tx.delete("node", certificates.identity.nodeID));
  const renewer = new CertificateRenewer({
    certificates,
    managers: () => [cluster.addr],
    clock: pacedClock,
    random: seededRandom(1),
    log: cluster.log,
  });
  await assert.rejects(renewer.renew(), { message: /was removed from the cluster/ });
});

test("renewal times are between half and four fifths of a certificate's life", () => {
  const random = seededRandom(7);
  for (let i = 0; i < 100; i++) {
    const time = renewalTime(1_000, 2_000, random);
    assert.ok(time >= 1_500 && time <= 1_800);
  }
});
