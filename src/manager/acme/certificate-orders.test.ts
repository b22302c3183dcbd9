import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { createLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { makeNode, makeService } from "../../shared/cluster/testing/factories.ts";
import { chooseCertificate, servedCertificates } from "../store/queries/certificate-choice.ts";
import {
  type AcmeAccount,
  acmeAccountIn,
  changeHostRecord,
  deleteAcmeAccount,
  hostRecordsIn,
  keptCertificatesIn,
  putAcmeAccount,
  putDNSZones,
} from "../store/records/acme-records.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { accountWith } from "./account.ts";
import { CertificateOrders } from "./certificate-orders.ts";
import { IssuerError } from "./issuer.ts";
import { withRequest } from "./schedule.ts";
import { ModelIssuer } from "./testing/model-issuer.ts";
import { routedService, secretWith } from "./testing/routed-services.ts";
import { DAY_MS, TestAuthority } from "./testing/test-authority.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const SHOP = "shop.example.com";
const SETTINGS = { email: "me@example.com", directory: "https://issuer.test/dir" };

/** A leader with a store, and an issuer. */
function stage(t: TestContext) {
  const clock = new FakeClock();
  const store = createMemoryStore({ clock });
  const issuer = new ModelIssuer(() => clock.now());
  const lines: string[] = [];
  const nodes = { answered: Promise.resolve() };
  /** Signatures are made in other threads. */
  let signing = 0;
  const lead = () => {
    const orders = new CertificateOrders({
      store,
      clock,
      log: createLogger({ level: "debug", write: (line) => void lines.push(line) }),
      challengesAnswered: () => nodes.answered,
      openIssuer: async (account) => {
        const opened = issuer.open(account);
        const counted = <T>(request: Promise<T>) => {
          signing += 1;
          return request.finally(() => (signing -= 1));
        };
        return {
          ...opened,
          advance: (...call) => counted(opened.advance(...call)),
          orderByDNS: (...call) => counted(opened.orderByDNS(...call)),
        };
      },
    });
    orders.start();
    return orders;
  };
  let leader = lead();
  t.after(() => leader.stop());
  const settle = async () => {
    for (let calm = 0; calm < 8; calm += 1) {
      const { revision } = store.view();
      await setImmediate();
      if (signing > 0 || store.view().revision !== revision) calm = 0;
    }
  };
  /** Small steps while an order polls, else steps that timers of whole minutes divide. */
  const pass = async (ms: number) => {
    const end = clock.monotonic() + ms;
    for (await settle(); clock.monotonic() < end; await settle()) {
      const isPolling = clock.pending().includes("acme order");
      const stepMs = isPolling ? 250 : Math.max(5_000, ms / 200);
      clock.advance(Math.min(stepMs, end - clock.monotonic()));
    }
  };
  return {
    clock,
    store,
    issuer,
    lines,
    nodes,
    pass,
    record: (host = SHOP) => hostRecordsIn(store.view()).get(host),
    enable: (more: Partial<AcmeAccount> = {}) =>
      store.update((tx) => {
        const account = accountWith({ ...SETTINGS, ...more }, acmeAccountIn(tx));
        tx.put("node", makeNode({ id: "n1" }));
        putAcmeAccount(tx, { ...account, ...more });
      }),
    deploy: (hosts = SHOP, labels = {}) =>
      store.update((tx) => tx.put("service", routedService("shop", hosts, labels))),
    remove: () => store.update((tx) => tx.delete("service", "shop")),
    changeLeader: async () => {
      await leader.stop();
      leader = lead();
    },
    /** The minutes at which the name was ordered, from its first order on. */
    minutes: (host = SHOP) =>
      issuer
        .ordersOf(host)
        .map(({ atMs }, _at, [first]) => Math.floor((atMs - (first?.atMs ?? 0)) / MINUTE_MS)),
  };
}

async function running(t: TestContext, hosts = SHOP) {
  const staged = stage(t);
  await staged.enable();
  await staged.deploy(hosts);
  return staged;
}

test("the issuer gets no request before ACME is enabled, and none after it is disabled", async (t) => {
  const { clock, store, issuer, deploy, enable, pass, record } = stage(t);
  await deploy();
  await pass(MINUTE_MS);
  assert.equal(issuer.requests, 0);
  assert.deepEqual(clock.pending(), []);
  await enable();
  await pass(MINUTE_MS);
  const { requests } = issuer;
  await store.update(deleteAcmeAccount);
  await pass(80 * DAY_MS);
  assert.equal(issuer.requests, requests);
  assert.notEqual(record()?.issued, undefined);
});

test("a name is ordered only after the nodes answer its challenge", async (t) => {
  const { issuer, nodes, deploy, enable, pass, record } = stage(t);
  const answered = Promise.withResolvers<void>();
  nodes.answered = answered.promise;
  await enable();
  await deploy();
  await pass(10_000);
  assert.equal(issuer.requests, 0);
  answered.resolve();
  await pass(5_000);
  assert.notEqual(record()?.issued, undefined);
});

test("wildcards, addresses, and names with a secret or without TLS are not ordered", async (t) => {
  const { store, issuer, pass, deploy, enable } = stage(t);
  await deploy(`*.example.com,192.0.2.1,${SHOP},own.test`);
  await store.update((tx) => {
    tx.put("service", routedService("plain", "plain.test", { "weft.http.tls": "off" }));
    const own = { "weft.http.tls": "pem", "weft.http.path": "/api" };
    tx.put("service", routedService("own", "own.test", own));
  });
  await enable();
  await pass(MINUTE_MS);
  assert.deepEqual(
    issuer.orders.map(({ host }) => host),
    [SHOP],
  );
});

test("a new leader continues an order, at whichever step the old one has left it", async (t) => {
  const { issuer, pass, changeLeader, record } = await running(t);
  for (const status of ["ready", "valid"]) {
    await pass(0);
    assert.equal(issuer.orders[0]?.status, status);
    await changeLeader();
  }
  await pass(0);
  assert.notEqual(record()?.issued, undefined);
  assert.equal(issuer.orders.length, 1);
});

for (const [life, lifeMs, share] of [
  ["90 days", 90 * DAY_MS, 2 / 3],
  ["6 days", 6 * DAY_MS, 1 / 2],
  ["10 minutes", 10 * MINUTE_MS, 1 / 2],
] as const) {
  test(`a certificate for ${life} is renewed in time, with a new key, by a later leader`, async (t) => {
    const { issuer, pass, changeLeader, record } = await running(t);
    issuer.lifeMs = lifeMs;
    await pass(1_000);
    const keyOf = () => record()?.issued?.pem.split("PRIVATE KEY")[1];
    const key = keyOf();
    await changeLeader();
    await pass(lifeMs * (share - 0.05));
    assert.equal(issuer.orders.length, 1);
    await pass(lifeMs * 0.1);
    assert.equal(issuer.orders.length, 2);
    assert.notEqual(keyOf(), key);
  });
}

test("a service that is removed and deployed again keeps its certificate", async (t) => {
  const { issuer, pass, deploy, remove, record } = await running(t);
  await pass(MINUTE_MS);
  await remove();
  await pass(30 * DAY_MS);
  await deploy();
  await pass(MINUTE_MS);
  await remove();
  await pass(59 * DAY_MS);
  assert.notEqual(record(), undefined);
  await pass(2 * DAY_MS);
  assert.equal(record(), undefined);
  assert.equal(issuer.orders.length, 1);
});

test("retries slow down, also across new leaders and new deploys", async (t) => {
  const { issuer, pass, changeLeader, deploy, remove, minutes } = await running(t);
  issuer.validates = () => false;
  for (let step = 0; step < 9; step += 1) {
    await pass(10 * MINUTE_MS);
    await changeLeader();
    await remove();
    await pass(0);
    await deploy();
  }
  assert.deepEqual(minutes(), [0, 1, 6, 26, 86]);
});

test("retries are more frequent while a certificate nears its end", async (t) => {
  const { issuer, pass, minutes } = await running(t);
  issuer.lifeMs = 8 * HOUR_MS;
  await pass(MINUTE_MS);
  issuer.validates = () => false;
  await pass(8 * HOUR_MS - MINUTE_MS);
  assert.ok(minutes().filter((minute) => minute > 7 * 60).length >= 2, minutes().join());
});

test("failing names do not hold back another", async (t) => {
  const failing = Array.from({ length: 9 }, (_, at) => `bad${at}.test`);
  const { issuer, pass, record } = await running(t, [...failing, SHOP].join());
  issuer.validates = (host) => host === SHOP;
  await pass(5_000);
  assert.notEqual(record()?.issued, undefined);
  assert.equal(record("bad0.test")?.attempt?.failure?.detail, "no answer from bad0.test");
});

test("a retry ends the pause after a failure", async (t) => {
  const { issuer, pass, enable, record } = await running(t);
  issuer.validates = () => false;
  await pass(HOUR_MS);
  issuer.validates = () => true;
  await enable({ round: "next" });
  await pass(5_000);
  assert.notEqual(record()?.issued, undefined);
});

test("a name's Retry-After outlasts a leader and a retry, and other names go on", async (t) => {
  const { issuer, pass, deploy, enable, changeLeader, record } = await running(t);
  let refused = 0;
  issuer.onRequest = (host) => {
    if (host === SHOP && refused++ === 0) throw new IssuerError("limit", "too many", 2 * DAY_MS);
  };
  await pass(1_000);
  await changeLeader();
  await enable({ round: "next" });
  await deploy(`${SHOP},other.test`);
  await pass(MINUTE_MS);
  assert.notEqual(record("other.test")?.issued, undefined);
  await pass(47 * HOUR_MS);
  assert.equal(refused, 1);
  await pass(2 * HOUR_MS);
  assert.notEqual(record()?.issued, undefined);
});

test("the Retry-After of an unavailable issuer holds for all names, and the order continues", async (t) => {
  const { issuer, pass, deploy, record } = await running(t);
  await pass(0);
  issuer.onRequest = () => {
    issuer.onRequest = () => {};
    throw new IssuerError("unreachable", "maintenance", HOUR_MS);
  };
  await pass(1_000);
  const { requests } = issuer;
  await deploy(`${SHOP},other.test`);
  await pass(59 * MINUTE_MS);
  assert.equal(issuer.requests, requests);
  await pass(2 * MINUTE_MS);
  assert.notEqual(record()?.issued, undefined);
  assert.equal(issuer.ordersOf(SHOP).length, 1);
});

test("a day's hint for polling delays neither a quick order, nor the retry of a slow one", async (t) => {
  const { issuer, pass, deploy, enable, record } = await running(t);
  const stall = { kind: "waiting", retryAfterMs: DAY_MS } as const;
  issuer.stall = stall;
  await pass(1_000);
  issuer.stall = undefined;
  await pass(20_000);
  assert.notEqual(record()?.issued, undefined);

  issuer.stall = stall;
  await deploy("slow.test");
  await pass(2 * MINUTE_MS);
  assert.equal(record("slow.test")?.attempt?.failure?.kind, "slow");
  issuer.stall = undefined;
  await enable({ round: "next" });
  await pass(5_000);
  assert.notEqual(record("slow.test")?.issued, undefined);
  assert.equal(issuer.ordersOf("slow.test").length, 1);
});

test("a retry does not wait until the issuer repeats a failed challenge", async (t) => {
  const { issuer, pass, enable, record } = await running(t);
  issuer.stall = { kind: "waiting", retryAfterMs: DAY_MS, problem: "no answer" };
  await pass(2 * MINUTE_MS);
  await enable({ round: "next" });
  await pass(5_000);
  assert.equal(issuer.ordersOf(SHOP).length, 2);
  assert.deepEqual(record()?.attempt?.failure, { kind: "challenge", detail: "no answer" });
});

test("the Retry-After of a refused poll is no hint, and delays the order", async (t) => {
  const { issuer, pass, record } = await running(t);
  await pass(0);
  issuer.onRequest = () => {
    issuer.onRequest = () => {};
    throw new IssuerError("refused", "later", HOUR_MS);
  };
  await pass(59 * MINUTE_MS);
  assert.equal(record()?.issued, undefined);
  await pass(2 * MINUTE_MS);
  assert.notEqual(record()?.issued, undefined);
});

test("another issuer replaces each certificate, and the old one serves until then", async (t) => {
  const { issuer, pass, enable, record } = await running(t);
  await pass(MINUTE_MS);
  issuer.validates = () => false;
  await enable({ directory: "https://other.test/dir" });
  await pass(5_000);
  assert.equal(record()?.issued?.directory, SETTINGS.directory);
  issuer.validates = () => true;
  await pass(2 * MINUTE_MS);
  assert.equal(record()?.issued?.directory, "https://other.test/dir");
});

test("a certificate that has expired on arrival counts as a failure", async (t) => {
  const { issuer, pass, minutes, record } = await running(t);
  issuer.lifeMs = 0;
  await pass(10 * MINUTE_MS);
  assert.deepEqual(minutes(), [0, 1, 6]);
  assert.match(record()?.attempt?.failure?.detail ?? "", /expired by the leader's clock/);
});

test("the log has no key", async (t) => {
  const { issuer, pass, lines } = await running(t, `${SHOP},bad.test`);
  issuer.validates = (host) => host === SHOP;
  await pass(5_000);
  assert.match(lines.join(), /certificate issued/);
  assert.doesNotMatch(lines.join(), /PRIVATE KEY|[\w+/]{60}/);
});

const PORT_80 = {
  protocol: "tcp",
  publishedPort: 80,
  targetPort: 80,
  publishMode: "ingress",
} as const;
const OLD_PROXY = makeService({
  id: "old",
  spec: { endpointSpec: { mode: "vip", ports: [PORT_80] } },
});
const withoutPort = (id: string) =>
  makeNode({ id, description: { proxyProblems: [{ kind: "port-conflict", port: 80 }] } });

test("no order begins while a service or each host has port 80, and one begins when it is free", async (t) => {
  const { store, issuer, pass, enable, deploy, record } = stage(t);
  await enable();
  await store.update((tx) => tx.put("service", OLD_PROXY));
  await deploy();
  await pass(MINUTE_MS);
  assert.equal(issuer.requests, 0);
  await store.update((tx) => tx.delete("service", "old"));
  await pass(5_000);
  assert.notEqual(record()?.issued, undefined);
  await store.update((tx) => tx.put("node", withoutPort("n1")));
  await deploy("other.test");
  await pass(MINUTE_MS);
  assert.equal(record("other.test"), undefined);
});

test("a pause ends when another node gets port 80, and a new leader continues that order at once", async (t) => {
  const { store, issuer, pass, changeLeader, record } = await running(t);
  issuer.validates = () => false;
  await store.update((tx) => tx.put("node", withoutPort("n2")));
  await pass(10 * MINUTE_MS);
  issuer.validates = () => true;
  await store.update((tx) => tx.put("node", makeNode({ id: "n2" })));
  await pass(0);
  assert.equal(issuer.orders.at(-1)?.status, "ready");
  await changeLeader();
  await pass(5_000);
  assert.notEqual(record()?.issued, undefined);
});

test("a zone's names need no port, and a corrected secret ends their pause", async (t) => {
  const { store, issuer, pass, enable, deploy } = stage(t);
  const wrong = secretWith("dns", "TOKEN=wrong");
  await store.update((tx) => {
    tx.put("service", OLD_PROXY);
    tx.put("secret", wrong);
    putDNSZones(tx, [
      { name: "a.test", provider: "", secret: "dns", resolvers: [], skipsCheck: false },
    ]);
  });
  issuer.onRequest = () => Promise.reject(new IssuerError("challenge", "wrong token"));
  await enable();
  await deploy("*.a.test,a.test,nota.test");
  await pass(10 * MINUTE_MS);
  issuer.onRequest = () => {};
  await store.update((tx) => {
    tx.delete("secret", wrong.id);
    tx.put("secret", secretWith("dns", "TOKEN=right"));
  });
  await pass(0);
  assert.deepEqual(
    issuer.orders.map(({ host }) => host),
    ["*.a.test", "a.test"],
  );
});

test("a removed secret's certificate serves until the issuer's arrives, and is then deleted", async (t) => {
  const { store, clock, pass, enable, deploy } = stage(t);
  const { pem } = await (await TestAuthority.create()).issue({
    hosts: [SHOP],
    notBeforeMs: clock.now(),
  });
  const secret = secretWith("pem", pem);
  await store.update((tx) => tx.put("secret", secret));
  await deploy(SHOP, { "weft.http.tls": "pem" });
  await pass(0);
  await deploy();
  await store.update((tx) => tx.delete("secret", secret.id));
  await pass(MINUTE_MS);
  assert.equal(chooseCertificate(store.view(), SHOP, clock.now())?.pem, pem);
  await enable();
  await pass(5_000);
  assert.equal(keptCertificatesIn(store.view()).size, 0);
});

test("a certificate is revoked only after its successor has arrived, also by a later leader", async (t) => {
  const { store, clock, issuer, pass, changeLeader, record } = await running(t);
  await pass(5_000);
  const old = record()?.issued?.pem;
  issuer.validates = () => false;
  await store.update((tx) =>
    changeHostRecord(tx, SHOP, (each) => withRequest(each, true, clock.now())),
  );
  await pass(30_000);
  assert.deepEqual([record()?.issued?.pem, issuer.revoked], [old, []]);
  issuer.validates = () => true;
  issuer.onRequest = () => {
    if (record()?.revocations) throw new IssuerError("unreachable", "down");
  };
  await pass(MINUTE_MS);
  assert.equal(record()?.revocations?.[0]?.failure?.detail, "down");
  issuer.onRequest = () => {};
  await changeLeader();
  await pass(HOUR_MS);
  assert.deepEqual(issuer.revoked, [old]);
});

test("the renewal follows the issuer's window, but not past the end and not in a loop", async (t) => {
  const { clock, issuer, pass, record } = await running(t);
  const start = clock.now();
  const dayAfterWindow = async (day: number) => {
    const startMs = start + day * DAY_MS;
    issuer.window = { startMs, endMs: startMs + DAY_MS, retryAfterMs: MINUTE_MS };
    await pass(2 * MINUTE_MS);
    return Math.floor(((record()?.issued?.renewAtMs ?? 0) - start) / DAY_MS);
  };
  assert.deepEqual(
    [await dayAfterWindow(70), await dayAfterWindow(20), await dayAfterWindow(95)],
    [70, 20, 20],
  );
  await dayAfterWindow(-2);
  await pass(7 * HOUR_MS);
  assert.equal(issuer.orders.length, 2);
});

test("a node that keeps losing port 80 causes five orders an hour at most", async (t) => {
  const { store, issuer, pass } = await running(t);
  issuer.validates = () => false;
  for (let turn = 0; turn < 20; turn += 1) {
    await store.update((tx) => {
      tx.put("node", makeNode({ id: `turn ${turn % 2}` }));
      tx.put("node", withoutPort(`turn ${1 - (turn % 2)}`));
    });
    await pass(10_000);
  }
  assert.equal(issuer.orders.length, 5);
});

for (const [refusedMs, doneMs, orders] of [
  [2_000, 5_000, 1],
  [15 * MINUTE_MS, 20 * MINUTE_MS, 1],
  [HOUR_MS, HOUR_MS, 2],
] as const) {
  test(`a signed order that is refused for ${refusedMs / 1_000} s is ${orders === 1 ? "kept" : "given up"}`, async (t) => {
    const { issuer, pass, record } = await running(t);
    issuer.onRequest = () => {
      if (issuer.orders[0]?.status === "valid") throw new IssuerError("refused", "HTTP status 404");
    };
    await pass(refusedMs);
    issuer.onRequest = () => {};
    await pass(doneMs);
    assert.notEqual(record()?.issued, undefined);
    assert.equal(issuer.orders.length, orders);
  });
}

test("a zone's wildcard serves its names, and takes no other name from the default service", async (t) => {
  const { store, clock, issuer, pass, deploy } = await running(t, "old.a.test");
  const zone = { name: "a.test", provider: "", secret: "dns", resolvers: [], skipsCheck: false };
  const ordered = () =>
    issuer.orders
      .splice(0)
      .map(({ host }) => host)
      .sort();
  const owners = () =>
    [...servedCertificates(store.view(), clock.now()).values()].map(({ owner }) => owner);
  await pass(5_000);
  await store.update((tx) => putDNSZones(tx, [{ ...zone, hasWildcard: true }]));
  await pass(5_000);
  assert.deepEqual([ordered(), owners()], [["old.a.test"], ["old.a.test"]]);
  await store.update((tx) => tx.put("secret", secretWith("dns", "A=1")));
  await deploy("old.a.test,new.a.test,a.test,x.y.a.test");
  const shared = ["*.a.test", "*.a.test", "a.test", "x.y.a.test"];
  for (const ms of [5_000, 100 * DAY_MS]) {
    await pass(ms);
    assert.deepEqual([ordered(), owners()], [shared.slice(1), shared]);
  }
  await store.update((tx) => putDNSZones(tx, [zone]));
  assert.deepEqual(owners(), shared);
  await pass(5_000);
  assert.deepEqual(ordered(), ["new.a.test", "old.a.test"]);
});
