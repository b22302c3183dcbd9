/**
 * Runs the commands and configuration files of the guides with a real HAProxy. No request may fail
 * when tasks move or a node dies, and no file changes.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { type Load, startLoad } from "../../../src/lab/load.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import type { Service } from "../../../src/lab/process.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { unharmed } from "../../support/load.ts";
import { exampleFile } from "../../support/manual/examples.ts";
import { Guide } from "../../support/manual/guide.ts";
import { probe } from "../../support/probing.ts";
import { Swarm } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;

/** With the page's optional line, and a shorter wait for requests that were under way at a dead node. */
const MESH_CONFIG = exampleFile("guides/routing-mesh.md", "haproxy.cfg").replace(
  "timeout server 60s",
  "timeout server 5s\n   retry-on all-retryable-errors",
);
/** The port from the page at which nodes answer names. */
const NAMES_PORT = 9353;
/** HAProxy finds a dead node after three checks, two seconds apart. A busy machine takes longer. */
const NOTICED_MS = 120_000;

interface Server {
  readonly name: string;
  readonly state: string;
  readonly sessions: number;
  readonly downs: number;
  readonly address: string;
}

/** The servers on HAProxy's statistics page, read as CSV. */
async function serversOf(balancer: Machine, url: string): Promise<Server[]> {
  const csv = await balancer.execOk(["curl", "-s", `${url};csv`]);
  const [head = "", ...lines] = csv.trim().split("\n");
  const names = head.replace(/^# /, "").split(",");
  const at = (line: string[], name: string) => line[names.indexOf(name)] ?? "";
  return lines
    .map((line) => line.split(","))
    .filter((line) => at(line, "type") === "2")
    .map((line) => ({
      name: at(line, "svname"),
      state: at(line, "status"),
      sessions: Number(at(line, "stot")),
      downs: Number(at(line, "chkdown")),
      address: at(line, "addr"),
    }));
}

/**
 * Starts a daemon that also answers names at the host's own address, because the balancer is another machine.
 */
function startDaemon(host: Host): Promise<void> {
  const listen = [`127.0.0.1:${NAMES_PORT}`, `${host.ip}:${NAMES_PORT}`];
  return host.startDaemon({ env: { WEFT_DNS_LISTEN: listen.join(",") } });
}

describe("load balancers", { skip }, () => {
  let swarm: Swarm;
  let balancer: Machine;
  let client: Machine;
  let guide: Guide;

  before(async () => {
    const lab = await Lab.create({ clients: 2, images: ["nginx", "haproxy"] });
    swarm = new Swarm(lab);
    await Promise.all(lab.hosts.map(startDaemon));
    await swarm.form();
    [balancer, client] = [lab.client(1), lab.client(2)];
    guide = new Guide("guides/balancing.md#straight-to-the-tasks,a-balancer-as-a-service", lab, {
      operator: "n1",
      repeat: /^weft lb/,
    });
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  const scale = (count: string) => swarm.docker("service", "scale", "--detach", count);

  async function haproxy(name: string, config: string): Promise<Service> {
    const file = `/run/${name}.cfg`;
    await balancer.execOk(["tee", file], { stdin: config });
    await balancer.execOk(["haproxy", "-c", "-f", file]);
    return balancer.spawn(["haproxy", "-db", "-f", file]);
  }

  /** The host of a task that has answered these loads. A balancer's few kept connections may all reach one task. */
  async function busyHost(service: string, loads: readonly Load[]): Promise<Host> {
    const answered = loads.flatMap((load) => Object.keys(load.progress().answers));
    const tasks = await swarm.running(service);
    const busy = tasks.find(({ containerID }) =>
      answered.includes(`task ${containerID.slice(0, 12)}`),
    );
    return busy?.host ?? assert.fail(`no task of ${service} has answered: ${answered.join()}`);
  }

  /** Waits until no task of this service runs on a drained host. */
  async function emptied(host: Host, service: string): Promise<void> {
    const isEmpty = async () => (await swarm.running(service)).every((task) => task.host !== host);
    await until(isEmpty, { what: `${host.name} to be empty` });
  }

  test("straight to the tasks: HAProxy follows them by name, without a reload", async (t) => {
    await guide.run("Straight to the tasks");
    await swarm.converged("direct");
    const printed = await swarm.manager.execOk(["cat", `${guide.directory}/direct.cfg`]);
    const process = await haproxy("direct", printed);

    /** The servers of HAProxy, and the tasks' addresses. */
    const servers = async () => {
      const found = await serversOf(balancer, "http://127.0.0.1:8404/").catch(() => []);
      return found.filter(({ state }) => state === "UP").map(({ address }) => address);
    };
    const served = async () =>
      (await swarm.running("direct")).map(
        ({ host, json }) => `${host.ip}:${json.Status.PortStatus?.Ports?.[0]?.PublishedPort}`,
      );
    const followed = async (count: number) => {
      let seen = "";
      const look = async () => {
        const [now, wanted] = [(await servers()).toSorted(), (await served()).toSorted()];
        seen = `${now.join(" ")} for ${wanted.join(" ")}`;
        return wanted.length === count && now.join() === wanted.join();
      };
      await until(look, { what: "HAProxy to follow", timeoutMs: NOTICED_MS }).catch((cause) => {
        throw new Error(`HAProxy uses ${seen}`, { cause });
      });
    };
    await followed(2);
    const counts = await unharmed([client], [`http://${balancer.ip}/`], async (loads) => {
      const drained = await busyHost("direct", loads);
      await swarm.docker("node", "update", "--availability", "drain", drained.name);
      await scale("direct=3");
      await emptied(drained, "direct");
      await followed(3);
      await swarm.docker("node", "update", "--availability", "active", drained.name);
      await scale("direct=1");
      await followed(1);
    });
    t.diagnostic(`${counts.map(({ sent }) => sent).join(" + ")} requests`);

    const options = ["@127.0.0.1", "-p", String(NAMES_PORT), "+short", "SRV"];
    const named = () => swarm.host(2).execOk(["dig", ...options, "_80._tcp.direct.weft"]);
    const before = await named();
    assert.match(before, /^0 1 \d+ \d\.nodes\.weft\.\n$/);
    // A node continues to answer names without its daemon.
    await swarm.host(2).killDaemon();
    assert.equal(await named(), before);
    await startDaemon(swarm.host(2));
    await process.end("SIGTERM");
    await swarm.clear();
  });

  test("through the mesh: tasks move and a node dies, and no request fails", async (t) => {
    // The host that dies later needs a task then, so it must not be the drained one.
    const dying = swarm.host(3);
    await swarm.docker("node", "update", "--availability", "pause", dying.name);
    await swarm.create("my-web", "--publish", "8080:80", "--replicas", "2", "nginx");
    await swarm.docker("node", "update", "--availability", "active", dying.name);
    await swarm.answering(8080);
    const process = await haproxy("mesh", MESH_CONFIG);
    const serversAt = (port: number) =>
      serversOf(balancer, `http://127.0.0.1:${port}/haproxy?stats`);
    const servers = () => serversAt(80);
    const upAt = (port: number, count: number) => async () => {
      const found = await serversAt(port).catch(() => []);
      return found.filter(({ state }) => state === "UP").length === count;
    };
    const up = (count: number) => upAt(80, count);
    /** The same servers at another port, without some options. */
    const variant = (port: number, options: RegExp) =>
      haproxy(`mesh-${port}`, MESH_CONFIG.replace("*:80\n", `*:${port}\n`).replace(options, ""));
    await until(up(3), { what: "three servers to be up", timeoutMs: NOTICED_MS });

    const url = `http://${balancer.ip}/`;
    let moved: Host | undefined;
    // HAProxy keeps connections to its servers, so a stopping task would wait for them.
    const update = ["--replicas", "3", "--label-add", "weft.drain.timeout=1s"];
    await unharmed([client], [url], async (loads) => {
      moved = await busyHost("my-web", loads);
      await swarm.docker("node", "update", "--availability", "drain", moved.name);
      await swarm.docker("service", "update", "--detach", ...update, "my-web");
      await emptied(moved, "my-web");
      await swarm.converged("my-web");
    });
    for (const { name, state, sessions, downs } of await servers()) {
      assert.equal(state, "UP", `${name}, with a task or without`);
      assert.equal(downs, 0, `${name} was never down`);
      assert.ok(sessions > 100, `${name} got its share: ${sessions}`);
    }

    assert.ok(moved);
    await swarm.docker("node", "update", "--availability", "active", moved.name);
    // The page's files without the options that repeat requests.
    const redispatching = await variant(81, /^ *retry-on.*\n/m);
    const plain = await variant(82, /^ *(retry-on|option redispatch).*\n/gm);
    await until(upAt(82, 3), { what: "three servers to be up", timeoutMs: NOTICED_MS });
    // Longer than HAProxy may need to repeat a request from the dead node elsewhere.
    const loadAt = (port: number) =>
      startLoad(client, {
        urls: [`http://${balancer.ip}:${port}/`],
        timeoutMs: NOTICED_MS,
        pauseMs: 25,
      });
    const loads = await Promise.all([80, 81, 82].map(loadAt));
    const flow = () => Promise.all(loads.map((load) => load.more(150, NOTICED_MS)));
    await flow();
    await dying.crash();
    const died = Date.now();
    const seesOneDown = async (port: number) =>
      (await serversAt(port)).filter(({ state }) => state === "DOWN").length === 1;
    const isNoticed = async () => (await seesOneDown(80)) && (await seesOneDown(82));
    await until(isNoticed, { what: "the dead node to be seen", timeoutMs: NOTICED_MS });
    const noticed = Date.now();
    await flow();
    const [load, redispatched, plainLoad] = loads;
    assert.ok(load !== undefined && redispatched !== undefined && plainLoad !== undefined);
    const asked = [await redispatched.stop(), await plainLoad.stop()].map(({ sent }) => sent);
    const [begun = [], begunPlain = []] = [redispatched, plainLoad].map((each) =>
      each.incidents().flatMap(({ at, error }) => (error === undefined ? [] : [at - died])),
    );
    t.diagnostic(`${asked.join(" + ")} requests with redispatch alone, and without`);
    t.diagnostic(`failed, begun at ms after the death: ${begun.join()} | ${begunPlain.join()}`);
    // Only requests that were under way at the dead node may fail without `retry-on`.
    assert.deepEqual(
      begun.filter((at) => at > 0),
      [],
      "none was begun after the death",
    );
    const late = begunPlain.filter((at) => at > noticed - died);
    assert.deepEqual(late, [], "no request began after HAProxy had marked the node down");
    await redispatching.end("SIGTERM");
    await plain.end("SIGTERM");
    await dying.restart();
    await until(up(3), { what: "the node to be back", timeoutMs: NOTICED_MS });
    await load.more(150);
    const { sent, failed, errors } = await load.stop();
    t.diagnostic(`${sent} requests over the node's death and return`);
    assert.deepEqual({ failed, errors }, { failed: 0, errors: {} });
    await process.end("SIGTERM");
    await swarm.allReady();
  });

  test("as a service: HAProxy in the network follows tasks.NAME", async () => {
    await guide.finish();
    await swarm.converged("api");
    await swarm.converged("front");
    await swarm.answering(8090);
    const asks = Array.from({ length: 20 }, () => ({
      kind: "http" as const,
      address: swarm.manager.ip,
      port: 8090,
    }));
    const answeredBy = (count: number) => async () =>
      new Set((await probe(client, asks)).map(({ task }) => task)).size === count;
    await until(answeredBy(2), { what: "both tasks to get requests", timeoutMs: NOTICED_MS });
    await scale("api=3");
    await until(answeredBy(3), { what: "all three to get requests", timeoutMs: NOTICED_MS });
  });
});
