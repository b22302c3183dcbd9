/** Certificates of host names on real hosts, with HAProxy, two issuers, lego and docs/guides/https.md. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { DEBIAN_CLI, DOCKER_CLIS } from "../../../src/lab/docker-clis.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { LEGO_DIRECTORY } from "../../../src/manager/acme/lego.ts";
import { BINDING } from "../../../src/manager/acme/testing/pebble-files.ts";
import { DAY_MS, TestAuthority } from "../../../src/manager/acme/testing/test-authority.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { startKnot, TSIG_SECRET } from "../../support/knot.ts";
import { Guide } from "../../support/manual/guide.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { type Pebble, startIssuer, startPebble } from "../../support/pebble.ts";
import { Swarm } from "../../support/swarm.ts";

const WEFT = join(REPOSITORY, "bin/weft");
const ROOTS = "/run/roots.crt";
const WAIT_MS = 240_000;
const [SHOP, LATE, WIKI] = ["shop.example.com", "late.example.com", "wiki.example.com"];
const PRIVATE = "private.example.com";
const DEPLOY = "docker stack deploy -c compose.yml wiki";
const CREATE = `docker service create -d --name shop --label weft.http.host=${SHOP} --label weft.http.port=80 nginx`;

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

/** The tests share the ACME account and the service `shop` with its certificate, which the second test creates. */
describe("certificates of host names", { skip }, () => {
  let swarm: Swarm;
  let pebble: Pebble;
  let second: Awaited<ReturnType<typeof startIssuer>>;
  let authority: TestAuthority;
  let guide: Guide;
  let first: string;
  const own = ownObjects(afterEach, () => swarm);
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, clients: 1 });
    // The challenges go to the worker.
    const [client, { ip }] = [swarm.client(), swarm.host(2)];
    pebble = await startPebble(client, ip);
    await startKnot(client, ip);
    const resolver = `${client.ip}:53`;
    second = await startIssuer(client, {
      name: "second",
      port: 14_100,
      resolver,
      demandsBinding: true,
    });
    for (const machine of [client, swarm.manager])
      writeFileSync(machine.path("/etc/resolv.conf"), `nameserver ${client.ip}\n`);
    authority = await TestAuthority.create();
    const roots = [pebble, second].map(({ issuedRoot }) =>
      readFileSync(client.path(issuedRoot), "utf8"),
    );
    writeFileSync(client.path(ROOTS), [authority.root, ...roots].join(""));
    guide = new Guide("guides/https.md", swarm.lab, {
      operator: "n1",
      env: { CURL_CA_BUNDLE: ROOTS },
      replace: {
        store: "shop",
        "weft acme enable": `weft acme enable --directory ${pebble.directory} --ca root.pem`,
        "weft acme dns": `weft acme dns --resolver ${resolver}`,
        "192.0.2.53": client.ip,
        "YOUR-KEY": TSIG_SECRET,
      },
    });
    guide.write("root.pem", pebble.roots);
    guide.write("second.pem", second.roots);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  /** Types commands on the manager. Resolves with all their output. */
  async function sh(commands: string, stdin = ""): Promise<string> {
    const programs = `weft() { ${WEFT} "$@"; }; docker() { ${DOCKER_CLIS[0]} "$@"; }`;
    const script = `${programs}; mkdir -p ${guide.directory}; cd ${guide.directory}; exec 2>&1; ${commands}`;
    const env = { DOCKER_HOST: "unix:///run/weft.sock" };
    return await swarm.manager.execOk(["sh", "-ec", script], { stdin, env, timeoutMs: WAIT_MS });
  }

  function shows(commands: string, expected: RegExp): Promise<unknown> {
    const look = async () => {
      assert.match(await sh(`${commands} || true`), expected);
      return true;
    };
    return until(look, { what: `${commands} to show ${expected}`, timeoutMs: WAIT_MS });
  }

  /** The certificate with which the host serves the page to a client that verifies it. */
  async function presented({ ip }: Host, name: string): Promise<X509Certificate> {
    const words = ["--cacert", ROOTS, "--resolve", `${name}:443:${ip}`, "-w", "%{certs}"];
    const url = `https://${name}/`;
    const output = await swarm.client().execOk(["curl", "-fsS", "-m", "20", ...words, url]);
    return new X509Certificate(output.slice(output.indexOf("-----BEGIN")));
  }

  /** Waits until both hosts present the same certificate, or this one. */
  function served(name: string, expected?: string): Promise<string> {
    const look = async () => {
      const [a, b] = await Promise.all(
        swarm.hosts.map(async (host) => (await presented(host, name)).fingerprint256),
      );
      return a === b && a === (expected ?? a) && a;
    };
    return until(look, { what: `the certificate of ${name}`, timeoutMs: WAIT_MS });
  }

  function issuedBy({ issuedRoot }: Pick<Pebble, "issuedRoot">, name: string): Promise<unknown> {
    const words = ["curl", "-fsS", "-m", "20", "--cacert", issuedRoot, `https://${name}/`];
    return until(() => swarm.client().execOk(words), { what: issuedRoot, timeoutMs: WAIT_MS });
  }

  /** Both hosts have a valid certificate for each request during the changes, and after them. */
  async function staysValid(name: string, changes: () => Promise<void>): Promise<void> {
    const changing = changes().then(() => true);
    const look = () => Promise.all(swarm.hosts.map((host) => presented(host, name)));
    while (!(await Promise.race([changing, pause(200, false)]))) await look();
    await look();
  }

  const label = (service: string, text: string) =>
    sh(`docker service update -d --label-add weft.http.${text} ${service}`);
  const issued = () => pebble.log().match(/Issued certificate/g)?.length;

  it("no issuer is called before ACME is enabled", async () => {
    const enable = `weft acme enable --email me@example.com --directory ${pebble.directory}`;
    await shows(enable, /terms of service, then add --agree/);
    assert.doesNotMatch(pebble.log(), /GET \/dir/);
    await shows(`${enable} --agree`, /no account was made .*--ca names its root/);
  });

  it("no order begins while another service has port 80, and the first one succeeds after that", async () => {
    const old = own.name("old");
    await sh(`docker service create -d --name ${old} -p 80:80 --replicas 0 nginx`);
    await guide.run("Get a certificate");
    await swarm.converged("shop");
    await shows("weft why shop", new RegExp(`no certificate, because service ${old} has port 80`));
    assert.doesNotMatch(pebble.log(), /order-plz/);
    await sh(`docker service update -d --publish-rm 80 ${old}`);
    await guide.run("Check it");
    first = await served(SHOP);
    assert.doesNotMatch(swarm.manager.daemonLog(), /no certificate is issued/);
  });

  it("both nodes serve a name's certificate, while another name fails", async () => {
    await pebble.setBroken(LATE, true);
    await label("shop", `host=${SHOP},${LATE}`);
    await shows(
      "weft why shop",
      /late.example.com: no certificate, because the issuer's challenge/,
    );
    assert.match(await sh("weft acme status"), /^shop.example.com +shop +ACME +20\d\d-/m);
    await pebble.setBroken(LATE, false);
    await sh("weft acme retry");
    await served(LATE);
    await shows("weft why shop", /healthy/);
    assert.equal(await sh("docker secret ls -q"), "");
  });

  it("a service that is removed and created again has the same certificate", async () => {
    await swarm.remove("shop");
    await sh(CREATE);
    await served(SHOP, first);
    assert.equal(issued(), 2);
  });

  describe("of a stack with its own secret", () => {
    ownObjects(after, () => swarm).name("wiki");

    it("a stack's secret is served, replaced by a deploy, and protected", async () => {
      const tasks = new Set<string>();
      for (const lineEnd of ["\n", "\r\n"]) {
        const notBeforeMs = Date.now() - DAY_MS;
        const { leaf, key } = await authority.issue({ hosts: ["*.example.com"], notBeforeMs });
        await sh("cat > fullchain.pem", (authority.intermediate + leaf).replaceAll("\n", lineEnd));
        await sh("cat > privkey.pem", key);
        await guide.run("Use your own certificate");
        await served(WIKI, new X509Certificate(leaf).fingerprint256);
        for (const { id } of await swarm.converged("wiki_web")) tasks.add(id);
      }
      assert.equal(tasks.size, 1);
      await shows("docker secret rm wiki_site", /in use by the following service: wiki_web/);
      await shows(
        `cp fullchain.pem site.pem; ${DEPLOY}`,
        /keeps its certificate.* has no private key/,
      );
    });

    it("a name keeps its certificate through a worse secret and a failing order", async () => {
      await staysValid(WIKI, async () => {
        const { leaf, key } = await authority.issue({ hosts: [WIKI] });
        await sh(`cat > site.pem; ${DEPLOY}`, leaf + key);
        await shows("weft why wiki_web", /clients get the earlier .* lacks the intermediate/);
        await pebble.setBroken(WIKI, true);
        await label("wiki_web", "tls=auto");
        await sh("docker secret rm wiki_site");
        await shows(
          "weft why wiki_web",
          /from the secret wiki_site, because the issuer's challenge/,
        );
        await pebble.setBroken(WIKI, false);
        await sh("weft acme retry");
        await issuedBy(pebble, WIKI);
      });
    });
  });

  it("the worker's disk and the logs have no key", async () => {
    const worker = swarm.host(2);
    // The archive of nginx' image has these words in OpenSSL's library.
    const grep = ["grep", "-rl", "--exclude-dir=images", "PRIVATE KEY", "/var/lib/weft"];
    // grep fails if the daemon renames a file during the search.
    await worker.pauseDaemon(async () => {
      const found = await worker.execOk(grep);
      assert.equal(found.trim(), "/var/lib/weft/certificates/swarm-node.key");
    });
    const logs = swarm.hosts.map((host) => host.daemonLog());
    assert.match(logs.join(), /certificate issued/);
    assert.doesNotMatch(logs.join(), /PRIVATE KEY/);
  });

  it("a worker that restarts without a manager keeps serving, a boot closes its port 443, and a restore brings the keys back", async () => {
    const [manager, worker] = [swarm.manager, swarm.host(2)];
    await sh("weft backup cluster.backup");
    await manager.stopDaemon();
    await worker.restartDaemon();
    const page = [
      "-k",
      "--resolve",
      `${SHOP}:443:${worker.ip}`,
      "-w",
      "%{certs}",
      `https://${SHOP}`,
    ];
    assert.match(await swarm.client().execOk(["curl", "-sS", ...page]), /Issuer:.*Pebble/);
    await worker.crash();
    await worker.restart();
    const head = ["curl", "-sI", "-m", "20", `http://${SHOP}/`];
    const answer = until(() => swarm.client().execOk(head), {
      what: "port 80",
      timeoutMs: WAIT_MS,
    });
    assert.match(await answer, /^HTTP.1.1 308/);
    await assert.rejects(presented(worker, SHOP), /curl: \(7\)/);
    assert.match(
      (await worker.exec([WEFT, "doctor"], { timeoutMs: WAIT_MS })).stdout,
      /no certificates since the boot/,
    );
    await sh("weft reset --force; weft restore cluster.backup");
    await manager.startDaemon();
    await served(SHOP, first);
    assert.match(await sh("weft acme status"), /^ACME is enabled/);
    assert.equal(issued(), 3);
  });

  it("a manager of the previous release serves the certificates, and keeps them", async () => {
    const [service, credentials, secret] = [own.name("own"), own.name("keys"), own.name("site")];
    const host = `${service}.example.com`;
    await sh(`weft secret set ${secret} -`, (await authority.issue({ hosts: [host] })).pem);
    const labels = [`host=${host}`, "port=80", `tls=${secret}`].map((one) => `-l weft.http.${one}`);
    await sh(`docker service create -d --name ${service} --replicas 0 ${labels.join(" ")} nginx`);
    await sh(`echo A=1 | weft secret set ${credentials} -`);
    await sh(`weft acme dns unused.test --provider rfc2136 --secret ${credentials}`);
    own.defer(() => sh("weft acme dns --remove unused.test"));
    const previous = await previousProgram();
    await swarm.manager.replaceDaemon(previous);
    await swarm.allReady();
    await served(SHOP, first);
    assert.equal(
      await sh("docker secret ls --format {{.Name}} | sort"),
      `${credentials}\n${secret}\n`,
    );
    // It writes the whole store again.
    await swarm.manager.dockerOk(["swarm", "update", "--autolock=true"], { cli: DEBIAN_CLI });
    await swarm.manager.dockerOk(["swarm", "update", "--autolock=false"], { cli: DEBIAN_CLI });
    await swarm.manager.replaceDaemon(WEFT);
    await served(SHOP, first);
    assert.equal(issued(), 3);
  });

  it("a name stays valid through a revocation, and a change to an issuer with a binding", async () => {
    await staysValid(SHOP, async () => {
      const old = await presented(swarm.manager, SHOP);
      await guide.run("Replace a stolen key");
      assert.match(await pebble.statusOf(old.serialNumber), /"Revoked"/);
      const enable = `weft acme enable --email me@example.com --agree --directory ${second.directory} --ca second.pem`;
      await shows(enable, /demands an external account binding/);
      await sh(`${enable} --eab-kid ${BINDING.id} --eab-hmac-key=${BINDING.key}`);
      await issuedBy(second, SHOP);
    });
  });

  it("lego gets a wildcard, and its failure shows no credentials", async () => {
    await guide.finish();
    const wrong = btoa("another key");
    await sh(`sed 's/${TSIG_SECRET}/${wrong}/' dns.env | weft secret set dns -`);
    const output = await sh("weft acme renew '*.apps.example.com' || echo status $?");
    assert.match(
      output,
      /not renewed, because the challenge DNS-01 failed: lego: .*rfc2136[^]*status 1/,
    );
    for (const key of [wrong, TSIG_SECRET])
      assert.ok(!(output + swarm.manager.daemonLog()).includes(key));
    await sh("weft secret set dns dns.env");
    await shows("weft acme status", /^ACME is enabled(?![^]*not renewed)/);
    assert.equal(existsSync(swarm.manager.path(LEGO_DIRECTORY)), false);
  });

  it("a zone's names share its wildcard", async () => {
    await sh(
      `weft acme dns example.com --wildcard --provider rfc2136 --secret dns --resolver ${swarm.client().ip}`,
    );
    assert.match(
      swarm.manager.daemonLog(),
      /program=weft .*object="zone example.com" fields=.*hasWildcard/,
    );
    await shows("weft acme status", /^\*\.example\.com +- +ACME +20\S+ \S+ +20/m);
    await label("shop", `host=${SHOP},${PRIVATE}`);
    await served(SHOP, await served(PRIVATE));
    assert.equal((await presented(swarm.manager, PRIVATE)).subjectAltName, "DNS:*.example.com");
    assert.doesNotMatch(await sh("weft acme status"), /^(shop|private)\S+[:,] /m);
    assert.ok(!swarm.manager.daemonLog().includes(`host=${PRIVATE}`));
  });

  it("those names stay valid through a return to the previous release", async () => {
    const previous = await previousProgram();
    await staysValid(PRIVATE, async () => {
      await swarm.manager.replaceDaemon(previous);
      await swarm.allReady();
      await swarm.manager.replaceDaemon(WEFT);
      await shows("weft acme status", /^private\S+ +shop +\*\.example\.com /m);
    });
    await sh("weft acme dns --remove example.com");
  });

  it("a name stays valid while another leader renews it", async () => {
    await staysValid(SHOP, async () => {
      await sh("docker node promote n2");
      await shows("docker node ls", /Reachable/);
      await shows("docker node demote n1", /demoted|already a worker/);
      swarm.manager = swarm.host(2);
      await shows("docker node ls", /n2 .*Leader/);
      await shows(`weft acme renew ${SHOP}`, /has a new certificate/);
    });
  });

  it("the certificates stay after ACME is disabled", async () => {
    await sh("weft acme disable");
    assert.match(
      await sh("weft acme"),
      /^ACME is not enabled\n[^]*shop +ACME +20\d\d-\S+ \S+ +-$/m,
    );
    await served(SHOP);
  });
});
