/**
 * Four databases survive snapshots under writes. Snapshots and restores survive failures and other commands. The variable
 * SNAPSHOTS sets another number than 20.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import { archiveOf } from "../../src/lab/images.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { allReachable, managerStatuses } from "../support/manager-status.ts";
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
} from "../support/snapshots.ts";
import type { Swarm } from "../support/swarm.ts";
import { DATABASES, DATABASES_IMAGE } from "./snapshot-databases.ts";

const SNAPSHOTS = Number(process.env["SNAPSHOTS"] ?? 20);
const NAMES = Object.keys(DATABASES);
const STACK = {
  version: "3.8",
  services: Object.fromEntries(
    NAMES.map((name) => [
      name,
      {
        image: "databases",
        command: `/${name}/start`,
        volumes: [`${name}:/data`],
        stop_signal: "KILL",
      },
    ]),
  ),
  volumes: Object.fromEntries(NAMES.map((name) => [name, {}])),
};
const UPLOAD = "restic backup*filename=bank_postgres*";

/** A snapshot, with the number of each database's transfers before and after it. */
interface Taken {
  readonly id: string;
  readonly least: readonly number[];
  readonly most: readonly number[];
}

describe("four databases", { skip: (await labUnavailable()) ?? NO_RESTIC ?? false }, () => {
  let swarm: Swarm;
  let server: RepositoryServer;

  const run = (...args: readonly string[]) => snapshot(swarm.manager, ...args);
  const exec = (name: string, ...argv: readonly string[]) =>
    swarm.docker("exec", `bank_${name}.1`, ...argv);
  /** A database may still recover. */
  const step = (name: string, script: string) =>
    until(() => exec(name, `/${name}/${script}`).then((text) => [text]), {
      what: `${script} of ${name}`,
      ...WAIT,
    });
  const counts = () =>
    Promise.all(NAMES.map(async (name) => Number((await step(name, "check"))[0])));
  const write = () =>
    Promise.all(
      NAMES.map((name) =>
        until(() => exec(name, "touch", "/tmp/write").then(() => true), { what: name, ...WAIT }),
      ),
    );
  const homeOfPostgres = async () =>
    (await swarm.converged("bank_postgres"))[0]?.host ?? assert.fail();

  async function leader(): Promise<Host> {
    await allReachable(swarm.manager);
    const statuses = await managerStatuses(swarm.manager);
    return swarm.hosts.find(({ name }) => statuses[name] === "Leader") ?? assert.fail();
  }

  async function taken(take = () => run("now")): Promise<Taken & { readonly output: string }> {
    const least = await counts();
    const output = await succeeded(take());
    return { id: idIn(output), least, most: await counts(), output };
  }

  async function restored(
    { id, least, most }: Taken,
    restore = () => run("restore", "bank", id, "--yes"),
  ) {
    await succeeded(restore());
    for (const [at, count] of (await counts()).entries()) {
      const [from = NaN, to = NaN] = [least[at], most[at]];
      assert.ok(
        from <= count && count <= to,
        `${NAMES[at]} has ${count} transfers, not ${from} to ${to}`,
      );
    }
  }

  /** The host stays away until another manager leads. */
  async function killLeader(host: Host): Promise<void> {
    await host.killDaemon();
    const other = swarm.hosts.find((each) => each !== host) ?? assert.fail();
    const hasNew = async () =>
      Object.entries(await managerStatuses(other)).some(
        ([name, word]) => word === "Leader" && name !== host.name,
      );
    await until(hasNew, { what: "a new leader", ...WAIT });
    await host.startUnit();
  }

  before(async () => {
    swarm = await gatedSwarm(3, []);
    const image = await archiveOf("databases", DATABASES_IMAGE);
    await Promise.all(swarm.hosts.map((host) => host.loadArchive(image)));
    server = await startRepository(swarm.client());
    await swarm.docker("node", "update", "--availability", "pause", "n1");
    await swarm.manager.dockerOk(["stack", "deploy", "--resolve-image=never", "-c", "-", "bank"], {
      stdin: JSON.stringify(STACK),
    });
    await Promise.all(NAMES.map((name) => step(name, "create")));
    await swarm.docker("node", "update", "--availability", "active", "n1");
    writeFileSync(swarm.manager.path("/run/password"), "a-long-password");
    await succeeded(
      run("enable", `rest:http://${server.address}/`, "--password-file", "/run/password"),
    );
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it(`survive ${SNAPSHOTS} snapshots under writes`, async (t) => {
    await write();
    const all = [];
    for (let round = 0; round < SNAPSHOTS; round++) all.push(await taken());
    for (const [at, count] of (all.at(-1)?.most ?? []).entries())
      assert.ok(count > (all[0]?.least[at] ?? Infinity), `${NAMES[at]} was written meanwhile`);
    for (const each of all) await restored(each);
    t.diagnostic(
      `pauses: ${all.map(({ output }) => /pause was (.*) s/.exec(output)?.[1]).join(", ")} s`,
    );
  });

  it("survive the death of the repository's server in a snapshot", async () => {
    await write();
    const { code } = await whileHeld(
      swarm.manager,
      UPLOAD,
      () => run("now"),
      () => server.kill(),
    );
    assert.equal(code, 1);
    server = await startRepository(swarm.client());
    const last = (await succeeded(run("ls"))).trim().split("\n").at(-1) ?? "";
    assert.match(last, /bank_postgres/);
    assert.match(
      (await run("restore", "bank", last.slice(0, 8), "--yes")).stderr,
      /lacks volume|has no files/,
    );
  });

  it("survive a deploy in the pause, and a drain and a killed daemon in the restore", async () => {
    const home = await homeOfPostgres();
    const [old] = await swarm.converged("bank_postgres");
    const deploy = async () => {
      await swarm.docker("service", "update", "--detach", "--force", "bank_postgres");
      const isNew = async () =>
        (await swarm.running("bank_postgres")).some(({ id }) => id !== old?.id);
      await until(isNew, { what: "a new task", ...WAIT });
    };
    await swarm.docker(
      "service",
      "update",
      "--detach",
      "--label-add",
      "weft.snapshot=pause",
      "bank_postgres",
    );
    const copy = "tar*--file=- *bank_postgres*";
    const saved = await taken(() => whileHeld(home, copy, () => run("now"), deploy));
    await write();
    const restore = () => run("restore", "bank", saved.id, "--yes");
    await restored(saved, () =>
      whileHeld(swarm.manager, "restic dump*bank_postgres*", restore, async () => {
        await swarm.docker("node", "update", "--availability", "drain", home.name);
        await home.restartDaemon("SIGKILL");
        await swarm.allReady();
        assert.deepEqual(await swarm.containersOf(NAMES.map((name) => `bank_${name}`)), []);
        await swarm.docker("node", "update", "--availability", "active", home.name);
      }),
    );
  });

  it("survive a move in a snapshot", async () => {
    await write();
    const move = () =>
      swarm.manager.execOk(
        [join(REPOSITORY, "bin/weft"), "volume", "move", "bank_postgres", "n1"],
        WAIT,
      );
    const saved = await taken(() =>
      whileHeld(swarm.manager, "restic backup*cluster.backup*", () => run("now"), move),
    );
    await write();
    await restored(saved);
    assert.equal(await homeOfPostgres(), swarm.manager);
  });

  it("survive the leader's death in a snapshot and in a restore", async () => {
    await swarm.docker("node", "promote", "n2", "n3");
    await write();
    const first = await leader();
    const saved = await taken(() =>
      whileHeld(
        first,
        UPLOAD,
        () => run("now"),
        () => killLeader(first),
      ),
    );
    const second = await leader();
    const restore = () => run("restore", "bank", saved.id, "--yes");
    await restored(saved, () =>
      whileHeld(second, "restic dump*bank_postgres*", restore, () => killLeader(second)),
    );
  });
});
