/** Near tasks, sticky clients and a canary's share on real hosts, with the examples of docs/guides/balancing.md. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { unharmed } from "../../support/load.ts";
import { Guide } from "../../support/manual/guide.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { probe } from "../../support/probing.ts";
import { assertSpread } from "../../support/random-spread.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";

const PAGE = readFileSync(join(REPOSITORY, "docs/guides/balancing.md"), "utf8");
const CLIENTS = Array.from({ length: 30 }, (_, index) => `192.168.99.${210 + index}`);
const WAIT = { timeoutMs: 240_000 };
const QUICK = ["--quiet", "--update-monitor", "1ms"];

/** The first example of a section. */
function exampleOf(section: string): string {
  const text = PAGE.split("\n## ").find((each) => each.startsWith(section)) ?? "";
  return text.split(/^```\w*\n/m)[1] ?? assert.fail(`${section} has no example`);
}

/** The lab's nginx answers with this name. */
const nameOf = ({ containerID }: RunningTask) => containerID.slice(0, 12);

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

/** The tests of sticky clients share the stack `app`, and compare with its first slots. */
describe("the choice of a task", { skip }, () => {
  let swarm: Swarm;
  const own = ownObjects(afterEach, () => swarm);
  before(async () => {
    swarm = await Swarm.create({ hosts: 3, images: ["nginx", "busybox"] });
    for (const address of CLIENTS) await swarm.client().addAddress(`${address}/24`);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  /** The tasks that answer new connections through this node. */
  async function answersOf({ ip: address }: Host, port: number, count = 30): Promise<string[]> {
    const results = await probe(swarm.client(), Array(count).fill({ kind: "http", address, port }));
    return results.map(({ error, task }) => error ?? task);
  }

  /** The slot of each client of the sticky service, through this node and port. */
  async function slotsThrough(host: Host, port: number): Promise<number[]> {
    return await slotsAmong(await swarm.forwarding("app_cart"), host, port);
  }

  async function slotsAmong(tasks: readonly RunningTask[], { ip }: Host, port: number) {
    const script = `for own; do curl -fsS -m 30 --interface $own ${ip}:${port}; done`;
    const answers = await swarm.client().execOk(["sh", "-ec", script, "sh", ...CLIENTS], WAIT);
    return Array.from(
      answers.matchAll(/^task (\w+)/gm),
      ([, name]) => tasks.find((task) => nameOf(task) === name)?.json.Slot ?? assert.fail(name),
    );
  }

  /** The tasks that answer a task's requests to the sticky service's virtual IP. */
  async function virtualIPAnswers({ host, containerID }: RunningTask): Promise<Set<string>> {
    const script = "for i in $(seq 20); do wget -qO- cart; done";
    const answers = await host.engineOk(["exec", containerID, "sh", "-ec", script], WAIT);
    return new Set(answers.match(/^task \w+/gm));
  }

  it("warns of a node label that no node has, and refuses labels that contradict each other", async () => {
    const create = [
      "service",
      "create",
      "-d",
      "--replicas",
      "0",
      "--name",
      own.name("idle"),
      "-p",
      `${own.port()}:80`,
    ];
    const prefer = [...create, "--label", "weft.balance.prefer=zone"];
    const refusal = await swarm.refused(...prefer, "-l", "weft.balance.sticky=client", "nginx");
    assert.match(refusal, /contradict each other/);
    const { stderr } = await swarm.manager.docker([...prefer, "nginx"]);
    assert.match(stderr, /no node has the label zone/);
  });

  describe("a service that prefers near tasks", () => {
    const shared = ownObjects(after, () => swarm);
    const [web, port] = [shared.name("web"), shared.port()];

    it("each node uses its zone's task, and follows a changed node label", async () => {
      const replace = { "--name near": `--name ${web}`, "8084:80": `${port}:80` };
      await new Guide("guides/balancing.md#near-tasks", swarm.lab, {
        operator: "n1",
        replace,
      }).finish();
      const tasks = await swarm.forwarding(web);
      const [east, west] = [false, true].map((isWest) =>
        nameOf(tasks.find(({ host }) => (host.name === "n3") === isWest) ?? assert.fail()),
      );
      const used = async () =>
        await Promise.all(swarm.hosts.map(async (one) => [...new Set(await answersOf(one, port))]));
      assert.deepEqual(await used(), [[east], [east], [west]]);
      const { stdout } = await weft(swarm.manager, "mesh", web);
      assert.match(stdout, /web\.\d .* n3 +live .*live 100%/);
      assert.match(stdout, /web: each node uses tasks on nodes with the same node.labels.zone/);
      const free = swarm.hosts.findIndex((host) => tasks.every((task) => task.host !== host));
      await swarm.docker("node", "update", "--label-add", "zone=west", `n${free + 1}`);
      await until(async () => (await used())[free]?.join() === west, { what: "the other zone" });
    });

    it("a canary gets its share through every node, until the rollback", async () => {
      const stable = (await swarm.running(web)).map(nameOf);
      const change = ["--label-add", "weft.update.canary=20%", "--env-add", "VERSION=2"];
      await swarm.docker("service", "update", "-d", ...change, web);
      const shown = async () => (await weft(swarm.manager, "mesh", web)).stdout;
      await until(async () => /\(canary\)(?:.*live 20%){3}/.test(await shown()), {
        what: "the canary",
        ...WAIT,
      });
      for (const host of swarm.hosts) {
        const answers = await answersOf(host, port, 400);
        assertSpread(
          answers.map((one) => (stable.includes(one) ? "stable" : "canary")),
          { canary: { share: 0.2, min: 35, max: 130 }, stable: { share: 0.8 } },
          `the answers through ${host.name}`,
        );
      }
      const { stdout } = await weft(swarm.manager, "trace", web);
      assert.match(stdout, /^20% of connections$[^]*^80% of connections$/m);
      await swarm.docker("service", "rollback", "-d", web);
      await until(async () => !(await shown()).includes("canary"), { what: "its end", ...WAIT });
    });
  });

  let slots: readonly number[];

  it("a sticky client has one task through every node and port, which `weft trace` names", async () => {
    const deploy = () =>
      swarm.manager.dockerOk(["stack", "deploy", "-c", "-", "app"], {
        stdin: exampleOf("Sticky clients").replace('"8092:80"', '"8081:80", "8082:80"'),
      });
    await deploy();
    const ids = (await swarm.converged("app_cart")).map(({ id }) => id).sort();
    await deploy();
    slots = await slotsThrough(swarm.host(1), 8081);
    assert.deepEqual(new Set(slots), new Set([1, 2, 3]));
    assert.deepEqual(await slotsThrough(swarm.host(2), 8082), slots);
    assert.deepEqual(await slotsThrough(swarm.host(3), 8081), slots);
    assert.deepEqual((await swarm.running("app_cart")).map(({ id }) => id).sort(), ids);
    for (const at of [0, 1, 2]) {
      const { stdout } = await weft(swarm.manager, "trace", CLIENTS[at] ?? "", "n2:8081");
      assert.match(
        stdout,
        new RegExp(`all connections[^]*served: task app_cart\\.${slots[at]}\\.`),
      );
    }
  });

  it("scaling moves clients only to the new task, and back", async () => {
    await swarm.docker("service", "scale", "-d", "app_cart=4");
    const scaled = await slotsThrough(swarm.host(2), 8081);
    assert.deepEqual(new Set(scaled.filter((slot, at) => slot !== slots[at])), new Set([4]));
    await swarm.docker("service", "scale", "-d", "app_cart=3");
    assert.deepEqual(await slotsThrough(swarm.host(3), 8082), slots);
  });

  for (const order of ["stop-first", "start-first"]) {
    it(`an update with ${order} keeps clients with their slots, and loses no request`, async () => {
      const urls = swarm.hosts.map(({ ip }) => `http://${ip}:8081/`);
      await unharmed([swarm.client()], urls, async () => {
        const change = ["--update-order", order, "--env-add", `ORDER=${order}`];
        await swarm.manager.dockerOk(["service", "update", ...QUICK, ...change, "app_cart"], WAIT);
      });
      assert.deepEqual(await slotsThrough(swarm.host(1), 8082), slots);
    });
  }

  it("a node of the previous release keeps the slots", async () => {
    const sleep = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];
    const there = ["--network", "app_default", "--constraint", "node.hostname==n3"];
    const [client = assert.fail()] = await swarm.create(own.name("client"), ...there, ...sleep);
    assert.equal((await virtualIPAnswers(client)).size, 1);
    const previous = await previousProgram();
    const host = swarm.host(3);
    await host.replaceDaemon(previous);
    await untilSlotsThrough(host);
    await host.replaceDaemon(join(REPOSITORY, "bin/weft"));
    await untilSlotsThrough(host);
  });

  it("the clients of a dead node's task move, and return to its slot", async () => {
    const tasks = await swarm.running("app_cart");
    const dead = tasks.find(({ host }) => host !== swarm.manager)?.host ?? assert.fail();
    const alive = swarm.hosts.filter((host) => host !== dead);
    await dead.crash();
    const isMoved = async () => {
      const running = await swarm.running("app_cart");
      return running.length === 3 && running.every(({ host }) => host !== dead);
    };
    await until(isMoved, { what: "the task's replacement", ...WAIT });
    for (const host of alive) await untilSlotsThrough(host);
  });

  async function untilSlotsThrough(host: Host): Promise<void> {
    const isBack = async () =>
      (await slotsAmong(await swarm.running("app_cart"), host, 8081)).join() === slots.join();
    await until(isBack, { what: `the clients' slots through ${host.name}`, ...WAIT });
  }
});
