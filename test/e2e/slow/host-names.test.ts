/** Host names on real hosts with real HAProxy, and their guides. The mesh is encrypted where the kernel can do that. */

import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { TRAEFIK } from "../../soak/stacks/places.ts";
import { sshdUnavailable } from "../../support/lab-laptop.ts";
import { Guide } from "../../support/manual/guide.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { hasWireGuard } from "../../support/wireguard.ts";
import { moveFromTraefik } from "./traefik-move.ts";

const WAIT_MS = 300_000;

/** Answers after 200 ms, sends no `Connection` header, and exits at its stop signal with all requests unanswered. */
const JUST_EXITS = `
process.on("SIGTERM", () => process.exit());
const options = { keepAliveTimeout: 0 };
require("http").createServer(options, (request, response) => {
  response.removeHeader("connection");
  request.resume();
  setTimeout(() => response.end(request.headers["x-forwarded-for"]), 200);
}).listen(process.env.PORT ?? 8000);`;

describe("host names", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let guide: Guide;
  let n1: Host;
  let n2: Host;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "node"], ipv6: true });
    [n1, n2] = [swarm.host(1), swarm.host(2)];
    guide = new Guide("guides/host-names.md", swarm.lab, {
      operator: "n1",
      replace: { hello: "shop" },
    });
    if (!(await hasWireGuard())) return;
    await n1.dockerOk(["network", "rm", "ingress"], { stdin: "y\n" });
    await swarm.docker(..."network create -d overlay --ingress --opt encrypted ingress".split(" "));
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  /** The body, and the status in the last line. The status is 000 without a response. */
  async function ask(address: string, url: string, from: Machine = swarm.client()) {
    const curl = [
      "curl",
      "-sk",
      "-m",
      "20",
      "-w",
      "\n%{http_code}",
      "-H",
      "X-Forwarded-For: 1.2.3.4",
    ];
    return (await from.exec([...curl, "--connect-to", `::${address}:`, url])).stdout;
  }

  async function eventually(look: () => Promise<string>, wanted: RegExp): Promise<void> {
    const matches = async () => {
      assert.match(await look(), wanted);
      return true;
    };
    await until(matches, { what: String(wanted), timeoutMs: WAIT_MS, intervalMs: 200 });
  }

  async function everywhere(url: string, wanted: RegExp): Promise<void> {
    for (const { ip } of swarm.hosts) await eventually(() => ask(ip, url), wanted);
  }

  const why = async (name: string) => (await weft(n1, "why", name)).stdout;
  const update = (...args: string[]) =>
    n1.dockerOk(["service", "update", "--quiet", ...args], { timeoutMs: WAIT_MS });
  const taskIDs = async (name: string) => (await swarm.running(name)).map(({ id }) => id).sort();

  describe("a service with one name", () => {
    const own = ownObjects(after, () => swarm);
    before(() => ["old", "shop"].map((name) => own.name(name)));

    it("leaves port 80 to a service and 443 to a host's program, and takes them later", async () => {
      await swarm.create("old", "-p", "80:80", "nginx");
      const program = await n2.spawn(["busybox", "httpd", "-f", "-p", "443"]);
      own.defer(() => program.end());
      await eventually(() => n2.execOk(["ss", "-ltn"]), /:443 /);
      await guide.run("One name");
      await eventually(() => why("shop"), /port 80\/tcp of the proxy is published by service old/);
      await eventually(
        () => why("shop"),
        /on n2: port 443\/tcp of the proxy: address already in use/,
      );
      await eventually(() => ask(n1.ip, "https://shop.example.com/"), /\n200$/);
      await swarm.remove("old");
      await program.end();
      await everywhere("http://other.example.com/", /\n404$/);
      await everywhere("https://shop.example.com/", /\n200$/);
      const late = ["service", "create", "-d", "-p", "443:80", "nginx"];
      assert.match(await swarm.refused(...late), /port '443' is already in use by the proxy/);
    });

    it("reaches all tasks from each node and address family, and only through the proxy", async () => {
      for (const address of [n1.ip, `[${n2.ipv6}]`]) {
        const servers = new Set<string>();
        const seen = async () => servers.add(await ask(address, "http://shop.example.com/")).size;
        await until(async () => (await seen()) === 2, { what: `both tasks through ${address}` });
        for (const answer of servers) assert.match(answer, /\nclient 10\.[^]*\n200$/);
      }
      const [, task = ""] = /server (\S+)/.exec(await ask(n1.ip, "http://shop.example.com/")) ?? [];
      for (const { ip } of swarm.hosts) {
        await swarm.client().execOk(["ip", "route", "replace", task, "via", ip]);
        const { code } = await swarm.client().exec(["curl", "-s", "-m", "2", `http://${task}/`]);
        assert.notEqual(code, 0, `the task answers a client that routes through ${ip}`);
      }
    });

    it("changes names and limits without a restart, and names a wrong port", async () => {
      const before = await taskIDs("shop");
      const change = (...labels: string[]) =>
        update("-d", ...labels.map((label) => `--label-add=weft.${label}`), "shop");
      await change("http.host=Bücher.example.", "publish.allow=192.0.2.0/24");
      const url = "http://xn--bcher-kva.example/";
      await everywhere(url, /\n403$/);
      assert.match(await ask(n2.ip, url, n2), /\n200$/);
      await change(`publish.allow=${swarm.client().ip}`, `publish.address=${n2.ip}`);
      await eventually(() => ask(n2.ip, url), /\n200$/);
      await eventually(() => ask(n1.ip, url), /\n000$/);
      await change("http.port=8080");
      await eventually(() => why("shop"), /--label-add weft\.http\.port=80 shop/);
      assert.deepEqual(await taskIDs("shop"), before);
    });
  });

  describe("a stack with several routes", () => {
    const own = ownObjects(after, () => swarm);
    before(() => own.name("web"));

    it("routes a stack's paths and wildcards, and a second deploy changes nothing", async () => {
      const deploy = () => guide.run("Several routes, with options");
      await deploy();
      await everywhere("http://example.com/api", /\n200$/);
      await eventually(
        async () => `${(await taskIDs("web_api")).length}${(await taskIDs("web_site")).length}`,
        /^11$/,
      );
      const [[site], [api]] = [await swarm.running("web_site"), await swarm.running("web_api")];
      const of = (task: typeof site) => new RegExp(`^task ${task?.containerID.slice(0, 12)}`);
      await everywhere("http://example.com/api/users", of(api));
      await everywhere("http://example.com/apis", of(site));
      await everywhere("http://shop.example.com/api", of(site));
      await deploy();
      assert.deepEqual(
        [await taskIDs("web_site"), await taskIDs("web_api")],
        [[site?.id], [api?.id]],
      );
      const take = [
        "service",
        "update",
        "-d",
        "--label-rm=weft.http.path",
        "--label-rm=weft.http.strip",
        "web_api",
      ];
      assert.match(
        await swarm.refused(...take),
        /example\.com is already in use by service 'web_site'/,
      );
    });

    it("keeps a route's users, and trusts a proxy only on request", async () => {
      assert.match(await swarm.refused("secret", "rm", "web_users"), /in use by .* web_site/);
      assert.match(
        (await weft(n1, "secret", "set", "web_users", "/etc/passwd")).stderr,
        /keeps its users/,
      );
      const mistyped = ["service", "update", "-d", "--label-add=weft.http.auth=user", "web_site"];
      assert.match(await swarm.refused(...mistyped), /the secret user does not exist/);
      await n1.execOk(["htpasswd", "-cb", "/run/users", "bob", "staple"]);
      await weft(n1, "secret", "set", "web_users", "/run/users");
      await everywhere("http://bob:staple@example.com/admin", /\n200$/);
      await everywhere("http://ada:correct-horse@example.com/admin", /\n401$/);

      await update("-d", "--label-add=weft.publish.allow=1.2.3.4", "web_api");
      await everywhere("http://example.com/api", /\n403$/);
      own.defer(() => weft(n1, "http", "--trust-headers=none"));
      await guide.finish();
      await everywhere("http://example.com/api", /\n200$/);
      assert.match((await weft(n1, "http", "--trust-headers=0.0.0.0/0")).stderr, /could forge/);
      await weft(n1, "http", "--trust-headers=none");
      await everywhere("http://example.com/api", /\n403$/);
    });
  });

  const skip = sshdUnavailable() ?? (!existsSync(TRAEFIK) && "Traefik is not installed");
  it("loses no request in a move from Traefik", { skip }, (t) =>
    moveFromTraefik(
      swarm,
      ownObjects(
        (end) => t.after(end),
        () => swarm,
      ),
    ),
  );

  it("gives a running service a name, and the task its client's address", async () => {
    const quick = ["--update-monitor=1s", "--rollback-monitor=1s", "--stop-grace-period=60s"];
    await swarm.create("app", "--replicas=2", ...quick, "node", "-e", JUST_EXITS);
    await update(
      "--label-add=weft.http.host=app.example",
      "--label-add=weft.http.port=8000",
      "app",
    );
    await everywhere("https://app.example/", new RegExp(`^${swarm.client().ip}\n200$`));
  });

  /** Sends POST requests, which no proxy repeats, to each node until the operation has ended. */
  async function withoutLoss(operation: () => Promise<unknown>): Promise<void> {
    const client = swarm.client();
    const h2load = async (ip: string) => {
      const load = ["h2load", "-n", "80", "-m", "4", "-d", "/etc/hostname"];
      const output = await client.execOk([
        ...load,
        `--connect-to=${ip}:443`,
        "https://app.example/",
      ]);
      assert.match(output, /Application protocol: h2\n[^]*status codes: 80 2xx/);
    };
    const curl = async (ip: string) => {
      const post = ["curl", "-s", "-d", "x", "-w", " %{http_code}\n", "-H", "Host: app.example"];
      const output = await client.execOk([...post, `http://${ip}/[1-13]`]);
      assert.equal(output, `${client.ip} 200\n`.repeat(13));
    };
    let isOver = false;
    const repeat = async (round: () => Promise<void>) => {
      for (let isLast = false; !isLast; await round()) isLast = isOver;
    };
    const loads = swarm.hosts.flatMap(({ ip }) => [() => h2load(ip), () => curl(ip)].map(repeat));
    const done = operation().finally(() => {
      isOver = true;
    });
    for (const result of await Promise.allSettled([done, ...loads])) {
      if (result.status === "rejected") throw result.reason;
    }
  }

  /** Waits until only the wanted tasks have a process. */
  async function settled(): Promise<void> {
    const wanted = (await swarm.converged("app", WAIT_MS)).length;
    const states = async () => (await swarm.tasks("app")).map(({ Status }) => Status.State);
    const isDone = async () =>
      (await states()).filter((one) => one === "running").length === wanted;
    await until(isDone, { what: "the old tasks to end", timeoutMs: WAIT_MS });
  }

  const drain = async () => {
    const [task] = await swarm.running("app");
    const set = (value: string) =>
      swarm.docker("node", "update", "--availability", value, task?.json.NodeID ?? "");
    await set("drain");
    await using undo = new AsyncDisposableStack();
    undo.defer(async () => void (await set("active")));
    await until(async () => !(await taskIDs("app")).includes(task?.id ?? ""), { what: "a move" });
    await settled();
  };

  const OPERATIONS: Readonly<Record<string, () => Promise<unknown>>> = {
    "an update that stops first": () => update("--force", "--update-order=stop-first", "app"),
    "an update that starts first": () => update("--force", "--update-order=start-first", "app"),
    "an update to another port": () =>
      update("--env-add=PORT=9000", "--label-add=weft.http.port=9000", "app"),
    "a rollback": () => update("--rollback", "app"),
    "scaling down": () => update("--replicas=1", "app"),
    "the update of the only task": () => update("--force", "--update-order=stop-first", "app"),
    "the drain of the only task's node": drain,
    "a restart of a daemon": () => n2.restartDaemon("SIGKILL").then(() => swarm.allReady()),
  };
  for (const [name, operation] of Object.entries(OPERATIONS)) {
    it(`loses no request in ${name}`, () => withoutLoss(() => operation().then(settled)));
  }

  it("reaches tasks on a host with ufw, once ports 80 and 443 are open", async (t) => {
    await update("--replicas=2", "--replicas-max-per-node=1", "app");
    // With the highest priority, because ufw blocks everything while it loads its rules.
    const ufw = (words: string) => n2.execOk(["chrt", "--fifo", "1", "ufw", ...words.split(" ")]);
    for (const port of ["2377/tcp", "7946", "4789/udp"]) await ufw(`allow ${port}`);
    t.after(() => ufw("disable"));
    await ufw("--force enable");
    await ufw("allow 80,443/tcp");
    await everywhere("https://app.example/", /\n200$/);
    await withoutLoss(settled);
  });

  it("runs no proxy without a name, and none on a node that has left", async () => {
    const ports = (host: Host) => host.execOk(["ss", "-Hltn", "sport = :80 or sport = :443"]);
    const before = await taskIDs("app");
    await update("-d", "--label-rm=weft.http.host", "--label-rm=weft.http.port", "app");
    for (const host of swarm.hosts) await eventually(() => ports(host), /^$/);
    await update("-d", "--rollback", "app");
    await everywhere("http://app.example/", /\n200$/);
    assert.deepEqual(await taskIDs("app"), before);
    await n2.dockerOk(["swarm", "leave"], { timeoutMs: WAIT_MS });
    await eventually(() => ports(n2), /^$/);
  });
});
