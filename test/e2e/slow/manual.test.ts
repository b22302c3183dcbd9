/** A reader's way through the manual: the tutorial, then each guide in the map's order, in one cluster without a clean-up. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { composeUnavailable } from "../../../src/lab/docker-clis.ts";
import { missingProgram } from "../../../src/lab/images.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { DAY_MS, TestAuthority } from "../../../src/manager/acme/testing/test-authority.ts";
import { TRAEFIK } from "../../soak/stacks/places.ts";
import { startKnot, TSIG_SECRET } from "../../support/knot.ts";
import { SSHD } from "../../support/lab-laptop.ts";
import { unharmed } from "../../support/load.ts";
import { prepareCIKey } from "../../support/manual/ci-key.ts";
import { Guide, type GuideOptions } from "../../support/manual/guide.ts";
import {
  followMaintenance,
  maintainComposeProject,
} from "../../support/manual/maintenance-page.ts";
import { startIssuer } from "../../support/pebble.ts";
import { NO_RESTIC, startRepository } from "../../support/snapshots.ts";
import { Swarm, weft } from "../../support/swarm.ts";

/** A run at the page's time would disturb the test. */
const HOUR = (new Date().getUTCHours() + 12) % 24;
const WAIT = { timeoutMs: 300_000 };
const ROWS = "SELECT count(*), md5(string_agg(name, '' ORDER BY name)) FROM users";
const directory = "/run/shop";

const missing = [TRAEFIK, SSHD].find((path) => !existsSync(path));
const skip =
  (await labUnavailable()) ??
  missingProgram("postgres") ??
  composeUnavailable() ??
  NO_RESTIC ??
  (missing && `${missing} is missing: run 'scripts/setup.sh slow'`) ??
  false;

/** Each test continues with the state of the one before. */
describe("the manual", { skip }, () => {
  let swarm: Swarm;
  let withIssuer: GuideOptions;
  let repository: Record<string, string>;
  let snapshot: Record<string, string>;
  let rows: string;

  const sql = (text: string) =>
    swarm.docker("exec", "shop_db", "psql", "-U", "postgres", "-Atc", text);
  /** Runs a script in the application's volume, whose image has no shell. */
  async function inUploads(script: string): Promise<string> {
    const [app] = await swarm.converged("shop_app", WAIT.timeoutMs);
    assert.ok(app);
    const run = ["run", "--rm", "--network=none", "--volumes-from", app.containerID];
    return (
      await app.host.engineOk([...run, "postgres", "sh", "-ec", `cd /uploads; ${script}`], WAIT)
    ).trim();
  }
  async function restore(chapter: Guide): Promise<void> {
    await chapter.finish();
    assert.equal(await sql(ROWS), rows);
    assert.equal(await inUploads("cat a.png"), "picture");
  }

  before(async () => {
    swarm = new Swarm(
      await Lab.create({ images: ["nginx", "postgres", "busybox", "dns-cache", "haproxy"] }),
    );
    // The pages show n1 as the leader, so a busy machine must cause no election.
    const flags = ["--election-timeout", "10s"];
    // The guide to balancing asks for this setting.
    const listening = (ip: string) => ({ WEFT_DNS_LISTEN: `${ip}:9353` });
    await Promise.all(
      swarm.hosts.map((host) => host.startDaemon({ flags, env: listening(host.ip) })),
    );
    for (const host of swarm.hosts) await host.engineOk(["tag", "postgres", "postgres:17"]);
    withIssuer = await startNamesAndIssuer(swarm);
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("makes a cluster of three managers", async () => {
    // `make release-check` installs the package, and compares the output of `weft setup`.
    const installed = { skip: /^(make|apt) / };
    const TOKEN = () => swarm.docker("swarm", "join-token", "-q", "worker");
    await new Guide("start/by-hand.md", swarm.lab, { ...installed, replace: { TOKEN } }).finish();
    await new Guide("start/install.md", swarm.lab, installed).finish();
    await new Guide("start/overview.md", swarm.lab).finish();
  });

  it("deploys an app with a database and HTTPS", async (t) => {
    const setOthers = async (availability: string) => {
      for (const node of ["n1", "n2"])
        await swarm.docker("node", "update", "--availability", availability, node);
    };
    // The data begins on n3, which is lost later.
    await setOthers("pause");
    t.after(() => setOthers("active"));
    await new Guide("start/first-app.md", swarm.lab, {
      ...withIssuer,
      directory,
    }).finish();
  });

  it("shows the README's deploy and published port", async () => {
    const readme = new Guide("../README.md", swarm.lab, { env: withIssuer.env ?? {} });
    await readme.finish();
    await maintainComposeProject(swarm, { directory: readme.directory });
    await swarm.remove("my-app");
  });

  it("maintains, copies and removes a stack", () =>
    followMaintenance(swarm, { directory, env: withIssuer.env ?? {} }));

  it("publishes and restricts ports", () =>
    new Guide("guides/routing-mesh.md", swarm.lab).finish());

  it("balances connections", () =>
    new Guide("guides/balancing.md", swarm.lab, { repeat: /^weft lb/ }).finish());

  it("gives the cluster one address", () =>
    new Guide("guides/floating-address.md", swarm.lab, { repeat: /floating move/ }).finish());

  it("connects services", () =>
    new Guide("guides/networks.md", swarm.lab, { repeat: /wget/ }).finish());

  it("serves host names", () => new Guide("guides/host-names.md", swarm.lab).finish());

  it("gets certificates", async () => {
    const { ip } = swarm.client();
    const guide = new Guide("guides/https.md", swarm.lab, {
      ...withIssuer,
      replace: {
        ...withIssuer.replace,
        "weft acme dns": `weft acme dns --resolver ${ip}`,
        "192.0.2.53": ip,
        "YOUR-KEY": TSIG_SECRET,
      },
    });
    const authority = await TestAuthority.create();
    const notBeforeMs = Date.now() - DAY_MS;
    const { leaf, key } = await authority.issue({ hosts: ["wiki.example.com"], notBeforeMs });
    guide.write("fullchain.pem", leaf + authority.intermediate);
    guide.write("privkey.pem", key);
    await guide.finish();
  });

  it("stops a task", () => new Guide("guides/tasks.md", swarm.lab).finish());

  it("updates a service, also from CI", async () => {
    const guide = new Guide("guides/updates.md", swarm.lab);
    await prepareCIKey(guide, swarm.lab);
    await guide.finish();
  });

  it("orders a deploy, and schedules a job", () =>
    new Guide("guides/jobs.md", swarm.lab, { replace: { "0 3 * * *": "0 3 29 2 *" } }).finish());

  it("lets a service grow under load, and loses no request", async (t) => {
    // A few requests a second exceed this target on any machine.
    const guide = new Guide("guides/scaling.md", swarm.lab, { replace: { "0.5": "0.00005" } });
    await guide.run("Follow the load");
    await swarm.forwarding("site_web");
    await swarm.answering(8088);
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:8088/`);
    const counts = await unharmed(
      [swarm.client()],
      urls,
      async () => {
        await guide.run("Keep a number that you set");
        await guide.finish();
        await guide.run("Follow the load");
        assert.equal((await swarm.forwarding("site_web")).length, 4);
      },
      { pauseMs: 125 },
    );
    t.diagnostic(`${counts.map(({ sent }) => sent).join(" and ")} requests`);
  });

  it("finds and moves a volume", async () => {
    await new Guide("guides/volumes.md", swarm.lab).finish();
    assert.equal(await swarm.docker("exec", "editor", "ls", "/notes"), "first");
  });

  it("takes a snapshot, and gets deleted rows back", async () => {
    const { address } = await startRepository(swarm.client());
    repository = { "https://backup.example.com/": `http://${address}/` };
    await sql("INSERT INTO users SELECT md5(random()::text) FROM generate_series(1, 1000)");
    await inUploads("echo picture > a.png");
    rows = await sql(ROWS);
    await new Guide("guides/database-backups.md#turn-on-snapshots", swarm.lab, {
      directory,
      replace: { ...repository, "--password-file": `--schedule '0 ${HOUR} * * *' --password-file` },
    }).finish();
    const { stdout } = await weft(swarm.manager, "snapshot", "ls");
    snapshot = { "4f2a91c7": /^[0-9a-f]{8}/m.exec(stdout)?.[0] ?? "" };
    await sql("DELETE FROM users");
    await restore(
      new Guide("guides/database-backups.md#restore", swarm.lab, { directory, replace: snapshot }),
    );
  });

  it("reads a snapshot without Weft", async () => {
    const replace = { ...repository, ...snapshot };
    await new Guide("guides/database-backups.md#without-weft", swarm.lab, {
      directory,
      replace,
    }).finish();
    assert.equal(
      readFileSync(swarm.client().path(`${directory}/uploads/a.png`), "utf8"),
      "picture\n",
    );
  });

  it("deploys a built image", () => new Guide("guides/images.md", swarm.lab).finish());

  it("deploys a Compose project", () => new Guide("guides/compose.md", swarm.lab).finish());

  it("changes configs", () => new Guide("guides/containers.md", swarm.lab).finish());

  // The lab has Traefik's program, but not its image.
  it("runs Traefik beside the host names", () =>
    new Guide("guides/tools.md", swarm.lab, {
      replace: {
        "image: traefik:v3.7":
          "image: nginx\n    entrypoint: [/traefik, --global.checknewversion=false, --providers.swarm.refreshseconds=2s]",
        "volumes:": `volumes:\n      - ${TRAEFIK}:/traefik:ro`,
      },
    }).finish());

  it("looks into a task", () =>
    new Guide("operate/troubleshooting.md#look-into-a-task", swarm.lab, {
      repeat: /^weft stats/,
    }).finish());

  // These chapters come last, because a reader keeps all three hosts.
  it("restores rows and files after the loss of their node", async () => {
    await swarm.host(3).crash();
    await until(async () => (await swarm.node("n3")).Status.State === "down", {
      what: "n3 to be down",
      ...WAIT,
    });
    await restore(
      new Guide("guides/database-backups.md#restore", swarm.lab, { directory, replace: snapshot }),
    );
  });

  it("restores rows and files after the loss of the cluster", async () => {
    await swarm.host(2).crash();
    const { manager } = swarm;
    await swarm.docker("swarm", "leave", "--force");
    const ids = async (...list: string[]) =>
      (await manager.engineOk(list)).split("\n").filter(Boolean);
    for (const id of await ids("ps", "-aq")) await manager.engine(["rm", "--force", id]);
    // The node removes its tasks' containers at the same time.
    await until(async () => (await ids("ps", "-aq")).length === 0, { what: "their end", ...WAIT });
    for (const name of await ids("volume", "ls", "-q"))
      await manager.engineOk(["volume", "rm", name]);
    await swarm.docker("swarm", "init", "--advertise-addr", manager.ip);
    const both = { ...repository, ...snapshot };
    await restore(
      new Guide("guides/database-backups.md#after-the-loss-of-the-cluster", swarm.lab, {
        directory,
        replace: both,
      }),
    );
  });
});

/** Points all names below example.com at n2. The result makes a guide use the lab's issuer. */
async function startNamesAndIssuer(swarm: Swarm): Promise<GuideOptions> {
  const client = swarm.client();
  await startKnot(client, swarm.host(2).ip);
  for (const machine of [client, ...swarm.hosts])
    writeFileSync(machine.path("/etc/resolv.conf"), `nameserver ${client.ip}\n`);
  const issuer = await startIssuer(client, {
    name: "pebble",
    port: 14_000,
    resolver: `${client.ip}:53`,
  });
  for (const machine of [client, swarm.manager])
    writeFileSync(machine.path("/run/issuer.pem"), issuer.roots);
  return {
    replace: { "--agree": `--agree --directory ${issuer.directory} --ca /run/issuer.pem` },
    env: { CURL_CA_BUNDLE: issuer.issuedRoot },
  };
}
