/** A team ships an app from a laptop over SSH, under requests. The managers have both kinds of image store. */
import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import type { ReleaseAnswer } from "../../../src/daemon/api/weft/stacks/stack-answers.ts";
import { composeUnavailable } from "../../../src/lab/docker-clis.ts";
import type { Host } from "../../../src/lab/host.ts";
import { missingProgram } from "../../../src/lab/images.ts";
import { Lab } from "../../../src/lab/lab.ts";
import type { Service } from "../../../src/lab/process.ts";
import { REGISTRY } from "../../../src/lab/registry.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { get } from "../../support/get.ts";
import { LAPTOP_HOME, LabLaptop, sshdUnavailable } from "../../support/lab-laptop.ts";
import { unharmed } from "../../support/load.ts";
import { allReachable, managerStatuses } from "../../support/manager-status.ts";
import { type RunningTask, Swarm } from "../../support/swarm.ts";
import { APP_FILES, APP_PORT, baseImage } from "./release-app.ts";

const WAIT = { timeoutMs: 300_000 };
const PROJECT = { directory: `${LAPTOP_HOME}/notes`, cli: "newest", ...WAIT } as const;

const skip =
  (await labUnavailable()) ??
  missingProgram("postgres") ??
  composeUnavailable() ??
  sshdUnavailable() ??
  false;

/** Each test continues with the state of the one before. */
describe("the releases of an app", { skip }, () => {
  let swarm: Swarm;
  let laptop: LabLaptop;
  /** No release replaces this task. */
  let database: RunningTask;
  let unfinished: string | undefined;
  /** The hosts' images before the first deploy. */
  let ownImages: readonly (readonly string[])[];

  const shipping = (version: string) => `echo ${version} > app/version; exec weft deploy`;
  async function run(status: number, commands: string, options = {}): Promise<string> {
    const { code, stdout, stderr } = await laptop.exec(commands, { ...PROJECT, ...options });
    assert.equal(code, status, stdout + stderr);
    return stdout + stderr;
  }
  async function sql(text: string): Promise<string> {
    const psql = ["psql", "-U", "postgres", "-qAtc", text];
    return (await database.host.engineOk(["exec", database.containerID, ...psql])).trim();
  }
  const releases = () => swarm.api("/weft/stacks/notes/releases") as Promise<ReleaseAnswer[]>;
  const taskIDs = async (service: string) =>
    (await swarm.running(service)).map(({ id }) => id).toSorted();
  const urls = () => swarm.hosts.map(({ ip }) => `http://${ip}:${APP_PORT}/cgi-bin/version`);
  const underRequests = (action: () => Promise<void>) =>
    unharmed([swarm.client()], urls(), action, { pauseMs: 500, keepsConnections: false });

  /** The replicas, the worker and the clients all have this version. */
  async function assertRuns(version: string): Promise<void> {
    const tasks = [...(await swarm.running("notes_web")), ...(await swarm.running("notes_worker"))];
    const versions = tasks.map(({ host, containerID }) =>
      host.engineOk(["exec", containerID, "cat", "/app/version"]),
    );
    assert.equal((await Promise.all(versions)).join(""), `${version}\n`.repeat(3));
    assert.equal(await run(0, `curl -fsS ${urls().join(" ")}`), version.repeat(3));
  }

  /** Begins a deploy whose web service does not start until the test deletes its hold. */
  async function beginHeld(version: string): Promise<Service> {
    await sql(`INSERT INTO holds VALUES ('${version}')`);
    const deploy = await laptop.machine.spawn(laptop.argv(shipping(version), PROJECT));
    const hasWorker = async () =>
      (await sql(`SELECT 1 FROM work WHERE version = '${version}'`)) !== "";
    await until(
      async () => !deploy.running || (deploy.output().includes("Waiting") && (await hasWorker())),
      {
        what: `the worker of ${version}`,
        intervalMs: 1_000,
        ...WAIT,
      },
    );
    assert.ok(deploy.running, deploy.output());
    return deploy;
  }

  async function imagesOn(host: Host): Promise<readonly string[]> {
    const images = (await get(host.engineSocket, "/images/json?all=1")) as { Id: string }[];
    return images.map(({ Id }) => Id).toSorted();
  }
  function archives(): readonly string[] {
    const directories = swarm.hosts.map((host) => host.path("/var/lib/weft/agent/images"));
    return directories.filter(existsSync).flatMap((directory) => readdirSync(directory));
  }

  /** After a failure, the later steps would only wait for their deadlines. */
  function step(name: string, work: () => Promise<unknown>): void {
    it(name, async () => {
      assert.equal(unfinished, undefined, `an earlier step has failed: ${unfinished}`);
      unfinished = name;
      await work();
      unfinished = undefined;
    });
  }

  before(async () => {
    const registry = {
      images: ["busybox"],
      credentials: { username: "ada", password: "token" },
    } as const;
    swarm = new Swarm(await Lab.create({ images: ["postgres"], engines: "mixed", registry }));
    const base = await baseImage();
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await Promise.all(swarm.hosts.map((host) => host.loadArchive(base)));
    await swarm.form("IPv4", 3);
    await swarm.docker("node", "promote", "n2", "n3");
    await allReachable(swarm.manager);
    laptop = await LabLaptop.of(swarm.lab);
    const auths = { [REGISTRY]: { auth: btoa("ada:token") } };
    await laptop.write(".docker/config.json", JSON.stringify({ auths }));
    for (const number of [2, 1]) await laptop.use(swarm.host(number));
    for (const [name, text] of Object.entries(APP_FILES)) await laptop.write(`notes/${name}`, text);
    await run(0, "chmod -R +x app");
    ownImages = await Promise.all(swarm.hosts.map(imagesOn));
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  step("the first deploy builds, migrates and starts the app", async () => {
    assert.match(await run(0, shipping("v1")), /^Release 1$/m);
    database = (await swarm.forwarding("notes_db"))[0] ?? assert.fail();
    await assertRuns("v1");
  });

  step("an unchanged build restarts nothing, and makes no release", async () => {
    const tasks = await taskIDs("notes_web");
    assert.match(await run(0, shipping("v1")), /notes_web +unchanged/);
    assert.deepEqual([await taskIDs("notes_web"), (await releases()).length], [tasks, 1]);
    const names = await swarm.manager.engineOk(["images", "-q", "weft.invalid/notes/web"]);
    assert.equal(names.trim().split("\n").length, 1);
  });

  step("a good version replaces the old one after its migration", () =>
    underRequests(async () => {
      assert.match(await run(0, shipping("v2")), /^Release 2$/m);
      await assertRuns("v2");
    }),
  );

  step("a crashing version is undone in all services, and the report has its error", () =>
    underRequests(async () => {
      const tasks = await taskIDs("notes_web");
      const printed = await run(1, shipping("v3-crash"));
      assert.match(printed, /TypeError: v3-crash is not a function/);
      assert.match(printed, /Release 3 has failed: notes_web[^]*back at release 2/);
      assert.deepEqual(await taskIDs("notes_web"), tasks);
      await assertRuns("v2");
    }),
  );

  step("a failed migration starts no new code", () =>
    underRequests(async () => {
      const printed = await run(1, shipping("v4-bad-migration"));
      assert.match(printed, /relation "users" does not exist/);
      assert.match(printed, /Release 4 has failed: notes_migrate/);
      assert.equal(await sql("SELECT count(*) FROM work WHERE version LIKE 'v4%'"), "0");
      await assertRuns("v2");
    }),
  );

  step("of two people at once, the first learns that the second has replaced the release", () =>
    underRequests(async () => {
      const first = await beginHeld("v5");
      await run(0, shipping("v6"), { env: { DOCKER_CONTEXT: "n2" } });
      await until(() => !first.running, { what: "the first deploy's end", ...WAIT });
      assert.match(first.output(), /Release 5 was replaced: \S+ has deployed release 6/);
      assert.equal(await first.exited, 1);
      await assertRuns("v6");
    }),
  );

  step("a new leader undoes a failed release after the laptop has gone", () =>
    underRequests(async () => {
      assert.equal(await (await beginHeld("v7-crash")).end("SIGINT"), 130);
      const statuses = await managerStatuses(swarm.manager);
      const leader = swarm.hosts.find(({ name }) => statuses[name] === "Leader") ?? assert.fail();
      const other = swarm.hosts.find((host) => host !== leader) ?? assert.fail();
      await leader.stopDaemon();
      const hasLeader = async () => {
        const { [leader.name]: _, ...others } = await managerStatuses(other);
        return Object.values(others).includes("Leader");
      };
      await until(hasLeader, { what: "another leader", ...WAIT });
      await leader.startDaemon();
      await allReachable(swarm.manager);
      await swarm.allReady();
      await sql("DELETE FROM holds");
      const hasFailed = async () => (await releases())[0]?.Result === "failed";
      await until(hasFailed, { what: "the release to fail", ...WAIT });
      const states = "service inspect -f {{.UpdateStatus.State}} notes_web notes_worker".split(" ");
      const isUndone = async () =>
        (await swarm.docker(...states)) === "rollback_completed\nrollback_completed";
      await until(isUndone, { what: "the undo", intervalMs: 1_000, ...WAIT });
      await assertRuns("v6");
    }),
  );

  step(
    "a rollback needs neither the project nor a build, also after a prune of every node",
    async () => {
      const isKept = (name: string) => name.endsWith(".json");
      // The builds of the good releases 1, 2 and 6, the database's image and the private one, on two nodes each.
      await until(() => archives().filter(isKept).length >= 10, { what: "the archives", ...WAIT });
      for (const host of swarm.hosts) await host.engineOk(["system", "prune", "-af"], WAIT);
      const migrations = await sql("SELECT count(*) FROM migrations");
      await underRequests(async () => {
        await run(0, "weft rollback notes 1", { directory: LAPTOP_HOME });
        await assertRuns("v1");
      });
      assert.deepEqual(await taskIDs("notes_db"), [database.id]);
      assert.equal(await sql("SELECT count(*) FROM migrations"), migrations);
      assert.deepEqual((await releases()).map(({ Result }) => Result).toReversed(), [
        "good",
        "good",
        "failed",
        "failed",
        "replaced",
        "good",
        "failed",
        "good",
      ]);
    },
  );

  step(
    "the nodes remove what they have built, copied and pulled, when the stack goes",
    async () => {
      await run(0, "docker stack rm notes");
      const surplus = async () => {
        const lists = swarm.hosts.map(async (host, index) => {
          // The file's `image` is the user's tag.
          const { stdout: tagged } = await host.engine([
            "images",
            "-q",
            "--no-trunc",
            "notes:local",
          ]);
          const parents =
            tagged === ""
              ? ""
              : await host.engineOk(["history", "-q", "--no-trunc", "notes:local"]);
          const isOwn = (id: string) =>
            ownImages[index]?.includes(id) === true || parents.includes(id);
          return (await imagesOn(host))
            .filter((id) => !isOwn(id))
            .map((id) => `${host.name} ${id}`);
        });
        return [...(await Promise.all(lists)).flat(), ...archives()];
      };
      const isClean = async () => {
        assert.deepEqual(await surplus(), []);
        return true;
      };
      await until(isClean, {
        what: "the images to go",
        intervalMs: 2_000,
        ...WAIT,
      });
    },
  );
});
