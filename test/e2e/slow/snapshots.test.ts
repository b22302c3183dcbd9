/** `weft snapshot` with real restic, PostgreSQL under writes, and failures. manual.test.ts loses a node and the cluster. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  gatedSwarm,
  idIn,
  NO_RESTIC,
  type RepositoryServer,
  snapshot,
  startRepository,
  succeeded,
  WAIT,
  whileHeld,
} from "../../support/snapshots.ts";
import { type Swarm, weft } from "../../support/swarm.ts";
import { allRowsKept, writtenDatabase } from "../../support/written-database.ts";

const [PASSWORD, LOGIN] = ["Zq8-repository-Kx3", "Vw5-login-Jy7"];
/** The file is larger than the buffers between a node and restic. */
const FILL = `mkdir /var/lib/files; cd /var/lib/files; head -c 24M /dev/urandom > large; truncate -s 1G sparse
mkdir -m 2770 shared; echo a > 'shared/a b'; ln 'shared/a b' hard; ln -s /etc/passwd soft; mkfifo pipe
chown -R 1234:5678 shared .; chmod 750 .; setfacl -m u:33:r large; setfattr -n user.note -v kept large`;
const DESCRIBE = `cd /var/lib/files; find . -printf '%p %y %m %U:%G %n %T@ %l\\n' | sort
md5sum large hard; getfacl -n large; getfattr -d large; du -k sparse`;
const COPY_OF_FILES = "tar*--file=- --directory=/var/lib/files*";

const skip = (await labUnavailable()) ?? NO_RESTIC ?? false;

/** Each test continues with the state of the one before. */
describe("snapshots", { skip }, () => {
  let swarm: Swarm;
  let server: RepositoryServer;
  let files: string;
  let good: string;

  const run = (...args: readonly string[]) => snapshot(swarm.manager, ...args);
  const onWorker = (script: string) => swarm.host(2).execOk(["sh", "-ec", script]);
  const stateOfApp = () => onWorker("docker ps --filter name=app --format {{.State}}");
  const restic = (script: string) =>
    swarm.manager.execOk(["bash", "-eo", "pipefail", "-c", script], {
      env: { RESTIC_REPOSITORY: `rest:http://${server.address}/`, RESTIC_PASSWORD: PASSWORD },
    });

  before(async () => {
    swarm = await gatedSwarm(2, ["postgres"]);
    server = await startRepository(swarm.client());
    await onWorker(FILL);
    files = await onWorker(DESCRIBE);
    const options = ["--mount", "type=bind,src=/var/lib/files,dst=/files", "--stop-signal", "KILL"];
    await swarm.create(
      "app",
      "--constraint",
      "node.hostname==n2",
      ...options,
      "postgres",
      "sleep",
      "1d",
    );
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("enable tries the repository, lists the volumes, and shows no credential", async () => {
    const url = `rest:http://weft:${LOGIN}@${server.address}/`;
    writeFileSync(swarm.manager.path("/run/password"), `\uFEFF${PASSWORD}\r\n`);
    const enable = (repository: string) =>
      run("enable", repository, "--password-file", "/run/password");
    const refused = await enable(url.replace(":8000", ":8001"));
    assert.match(refused.stderr, /connection refused/);
    assert.match((await run("now")).stderr, /run 'weft snapshot enable' first/);
    const output = await succeeded(enable(url));
    assert.match(output, /^\/var\/lib\/files +n2 +24\.\d MiB +copied in a pause of at most 10 s$/m);
    const secrets = await swarm.docker("secret", "ls");
    for (const text of [refused.stderr, output, secrets, swarm.manager.daemonLog()])
      assert.doesNotMatch(text, new RegExp(`${PASSWORD}|${LOGIN}|snapshot~`));
  });

  it("a database under writes keeps its task and its clients, and returns to the snapshot's rows", async () => {
    const health = [
      "--health-cmd",
      "pg_isready",
      "--health-interval",
      "1s",
      "--health-retries",
      "1000",
    ];
    const rows = await writtenDatabase(swarm, swarm.host(2), [], health);
    const sql = (text: string) =>
      swarm.docker("exec", "--user=postgres", "shop_db", "psql", "-Atc", text);
    const [task] = await swarm.converged("shop_db");
    const committed = new Set((await sql("table rows")).split("\n"));
    good = idIn(await succeeded(run("now")));
    await allRowsKept(rows);
    assert.deepEqual(
      (await swarm.converged("shop_db")).map(({ id }) => id),
      [task?.id],
    );
    await sql("create table later ()");
    await succeeded(run("restore", "shop_db", good, "--yes"));
    assert.ok(
      committed.size > 0 && committed.isSubsetOf(new Set((await sql("table rows")).split("\n"))),
    );
    assert.equal(await sql("select to_regclass('later') is null"), "t");
    await swarm.remove("shop_db");
  });

  it("a pause ends with a killed daemon", async () => {
    const killed = async () => {
      assert.equal((await stateOfApp()).trim(), "paused");
      await swarm.host(2).killDaemon();
      const runs = async () => (await stateOfApp()).trim() === "running";
      await until(runs, { what: "the pause's end", ...WAIT });
    };
    // Without a limit, only the daemon's end can end the pause.
    await swarm.docker(
      "service",
      "update",
      "--detach",
      "--label-add",
      "weft.snapshot=pause",
      "app",
    );
    const cut = async () => {
      await swarm.host(2).startUnit();
      await swarm.allReady();
    };
    await whileHeld(
      swarm.host(2),
      COPY_OF_FILES,
      () => run("now"),
      () => killed().finally(cut),
    );
    await swarm.docker("service", "update", "--detach", "--label-rm", "weft.snapshot", "app");
  });

  it("a slow copy ends its pause, and is a problem that names the label", async () => {
    const problem =
      /lacks directory \/var\/lib\/files on n2: .* 10 s[^]*Give app the label weft.snapshot/;
    const ended = Promise.withResolvers<void>();
    const now = () => run("now").finally(ended.resolve);
    const { code, stderr } = await whileHeld(
      swarm.host(2),
      COPY_OF_FILES,
      now,
      () => ended.promise,
    );
    assert.equal(code, 1);
    assert.match(stderr, problem);
    assert.equal((await stateOfApp()).trim(), "running");
    assert.match((await weft(swarm.manager, "why")).stdout, problem);
    assert.match(
      (await succeeded(run("ls"))).trim().split("\n").at(-1) ?? "",
      /0 B +\/var\/lib\/files$/,
    );
  });

  it("a stream that a killed daemon has cut is never stored", async () => {
    await swarm.docker("service", "update", "--detach", "--label-add", "weft.snapshot=live", "app");
    const cut = async () => await swarm.host(2).restartDaemon("SIGKILL");
    await succeeded(
      whileHeld(swarm.manager, "restic backup*filename=%2Fvar*", () => run("now"), cut),
    );
    const file = "/%2Fvar%2Flib%2Ffiles@app.1.tar";
    // The leader's expiry may have the lock.
    const sums =
      await restic(`ids=$(restic --no-lock snapshots --path ${file} --json | grep -oP '"short_id":"\\K\\w+')
      for id in $ids; do restic --no-lock dump $id ${file} | tar -xO ./large | md5sum; done`);
    assert.deepEqual(new Set(sums.match(/\w{32}/g)), new Set([/(\w{32}) +large/.exec(files)?.[1]]));
    await succeeded(weft(swarm.manager, "why"));
  });

  it("no task starts on half a restore, and the same command finishes it", async () => {
    await onWorker("cd /var/lib/files; rm -r shared; echo later > later; chmod 777 .");
    const restore = () => run("restore", "app", good, "--yes");
    const failed = await whileHeld(swarm.manager, "restic dump*", restore, async () => {
      await swarm.docker("service", "update", "--detach", "--force", "app");
      await server.kill();
    });
    assert.match(failed.stderr, /The services stay stopped until/);
    await swarm.manager.restartDaemon("SIGKILL");
    await swarm.allReady();
    assert.match((await weft(swarm.manager, "why", "app")).stdout, /its files are half restored/);
    assert.match((await weft(swarm.manager, "run", "app", "true")).stderr, /restore of app is not/);
    assert.deepEqual(await swarm.tasks("app"), []);

    server = await startRepository(swarm.client());
    const killLeader = async () => await swarm.manager.restartDaemon("SIGKILL");
    const output = await succeeded(whileHeld(swarm.manager, "restic dump*", restore, killLeader));
    assert.equal(await onWorker(DESCRIBE), files);

    const [, replaced = ""] = /earlier files are in snapshot (\w+)/.exec(output) ?? [];
    await succeeded(run("restore", "app", replaced, "--yes"));
    assert.equal(await swarm.docker("exec", "app", "cat", "/files/later"), "later");
    assert.doesNotMatch(await onWorker("docker ps -a; docker images"), /weft-snapshot/);
  });
});
