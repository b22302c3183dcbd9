/** Cases that wait for HAProxy's time limits, have many services, or need other programs as clients. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { machine } from "node:os";
import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { it } from "node:test";
import { chromium } from "playwright-core";
import { FakeClock } from "../../../src/base/testing/fake-clock.ts";
import { runOk } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { socketOf } from "../../../src/node/proxy/process-files.ts";
import type { ProxyRoute } from "../../../src/node/proxy/proxy.ts";
import { ask, presented, startLoad, webSocket } from "./clients.ts";
import { certificate, ProxyHost, route } from "./proxy-host.ts";
import type { Task } from "./tasks.ts";

const CHROMIUM = "/usr/bin/chromium";
const H2LOAD = "/usr/bin/h2load";
const lacking = (path: string) => ({ skip: !existsSync(path) && `${path} is not installed` });

/** Replaces the only task of `shop` as an update does, with a new route and certificate beside it. */
async function update(
  host: ProxyHost,
  old: Task,
  name: string,
  others: readonly ProxyRoute[] = [],
) {
  const more = {
    tls: { certificates: [await certificate("shop.test"), await certificate(`${name}.test`)] },
  };
  const servers = [old.server({ state: "draining", slot: 1 })];
  await host.apply([route("shop", [], { servers, awaited: true }), ...others], more);
  await until(() => old.connections.size === 0, { what: "the drain" });
  old.exit();
  const task = await host.task(name);
  const shop = route("shop", [], { servers: [task.server({ slot: 1 })] });
  await host.apply([shop, route(name, [task]), ...others], more);
  return task;
}

export function slowCases(root?: string): void {
  it("repeats a GET that waits at a dead node, and ends a POST", async () => {
    await using host = ProxyHost.create(root);
    const [dead, other] = [await host.task("dead"), await host.task("other")];
    await host.apply([route("shop", [dead])]);
    const get = ask("http://shop.test/hold");
    const post = ask("http://shop.test/hold", { method: "POST", body: "x" });
    await until(() => dead.held.length === 2, { what: "the requests" });
    await host.apply([route("shop", [other])]);
    (await until(() => other.held.pop(), { what: "the repeated request" })).end("repeated");
    assert.deepEqual([await get, await post, other.requests], ["repeated", "502", ["GET /hold"]]);
  });

  it("lets a request of a removed service end, and counts nothing of it for the next one", async () => {
    await using host = ProxyHost.create(root);
    const task = await host.task("a");
    const kept = route("kept", [task]);
    await host.apply([route("old", [task]), kept]);
    const slow = ask("http://old.test/hold");
    const held = await until(() => task.held.pop(), { what: "the request" });
    await host.apply([kept]);
    held.end("late");
    assert.equal(await slow, "late");
    await until(() => task.connections.size === 0, { what: "the drain" });
    for (const name of ["second", "third"]) {
      await host.apply([route(name, [task]), kept]);
      assert.equal(await ask(`http://${name}.test/`), "a");
      assert.equal((await host.counts()).get(name)?.requests["2xx"], 1);
    }
  });

  it("replaces an HAProxy that is frozen", async () => {
    await using host = ProxyHost.create(root);
    const clock = new FakeClock();
    host.clock = clock;
    await host.restartDaemon();
    const task = await host.task("a");
    await host.apply([route("shop", [task])]);
    const [frozen = Number.NaN] = host.pids;
    process.kill(frozen, "SIGSTOP");
    const applying = host.attempt([route("next", [task])]);
    await until(
      () => {
        if (host.pids.includes(frozen)) clock.advance(20_000);
        return !host.pids.includes(frozen);
      },
      { what: "its end" },
    );
    await applying;
    await until(async () => (await host.attempt([route("next", [task])])).length === 0, {
      what: "another",
    });
    assert.equal(await ask("http://next.test/"), "a");
  });

  it("replaces an HAProxy that accepts no connections, and serves the waiting clients", async () => {
    await using host = ProxyHost.create(root);
    await host.apply([route("shop", [await host.task("a")])]);
    assert.equal(await ask("http://shop.test/"), "a");
    const [first] = host.pids;
    await runOk(["python3", join(import.meta.dirname, "stop-polling.py"), `${first}`]);
    const waiting = ask("http://shop.test/");
    await lookTwiceAtWaitingClient(host);
    assert.notEqual(host.pids.at(-1), first);
    assert.equal(await waiting, "a");
  });

  it("keeps an HAProxy that lets clients wait at its limit of connections", async () => {
    await using host = ProxyHost.create(root);
    await host.apply([route("shop", [await host.task("a")])]);
    const before = host.pids;
    const admin = connect(socketOf(host.directory, 1));
    await text(admin.end("set maxconn global 1\n"));
    const idle = connect(80, "127.0.0.1");
    idle.write("GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n");
    await once(idle, "data");
    const waiting = ask("http://shop.test/");
    await lookTwiceAtWaitingClient(host);
    assert.deepEqual(host.pids, before);
    idle.destroy();
    assert.equal(await waiting, "a");
  });

  it("gets a patched OpenSSL and a patched HAProxy without a lost request", {
    skip: root !== undefined && "the test uses this machine's libssl",
  }, async () => {
    await using host = ProxyHost.create();
    const files = [`/usr/lib/${machine()}-linux-gnu/libssl.so.3`, "/usr/sbin/haproxy"];
    const install = (file: string) => {
      copyFileSync(file, join(host.temporary, "new"));
      renameSync(join(host.temporary, "new"), join(host.temporary, basename(file)));
    };
    files.forEach(install);
    host.install(`LD_LIBRARY_PATH=${host.temporary} exec ${host.temporary}/haproxy "$@"`);
    const tls = { certificates: [await certificate("shop.test")] };
    await host.apply([route("shop", [await host.task("a")], { tls: "off" })], { tls });
    const socket = await webSocket("http://shop.test/");
    const load = startLoad("shop.test");
    try {
      for (const file of files) {
        await until(() => load.allGet("a"), { what: "answers" });
        const before = host.pids.at(-1);
        await host.proxy.checkProcess();
        assert.equal(host.pids.at(-1), before);
        install(file);
        await host.proxy.checkProcess();
        assert.notEqual(host.pids.at(-1), before, file);
      }
      assert.equal(await socket.echo("still open"), "still open");
      socket.close();
      await until(() => host.pids.length === 1, { what: "the end of the outdated processes" });
    } finally {
      socket.close();
      await load.stop();
    }
    assert.deepEqual(await load.stop(), ["a"]);
  });

  it("changes a route beside 1,000 services with certificates, in the same process", async (t) => {
    await using host = ProxyHost.create(root);
    const [a, b] = [await host.task("a"), await host.task("b")];
    const routes = Array.from({ length: 1_000 }, (_, at) => route(`n${at}`, [a]));
    const certificates = await Promise.all(
      routes.map(({ serviceID }) => certificate(`${serviceID}.test`)),
    );
    const timed = async (what: string, work: () => Promise<unknown>) => {
      const startedAt = performance.now();
      await work();
      t.diagnostic(`${what}: ${Math.round(performance.now() - startedAt)} ms`);
    };
    await host.apply(routes.slice(0, 1));
    const socket = await webSocket("http://n0.test/");
    await timed("a larger process", () => host.apply(routes, { tls: { certificates } }));
    const pids = host.pids;
    const tls = { certificates: [...certificates, await certificate("new.test")] };
    const changed = [...routes.with(500, route("n500", [b])), route("new", [b])];
    await timed("a changed and a new route", () => host.apply(changed, { tls }));
    assert.deepEqual([await ask("https://n500.test/"), await ask("https://new.test/")], ["b", "b"]);
    assert.deepEqual(
      [await presented("n999.test"), await presented("new.test")],
      ["n999.test", "new.test"],
    );
    await timed("the counts", () => host.proxy.counts());
    await host.restartDaemon();
    await timed("the adoption", () => host.apply(changed));
    assert.deepEqual([host.pids, await socket.echo("open")], [pids, "open"]);
    t.diagnostic(/VmRSS.*/.exec(readFileSync(`/proc/${pids.at(-1)}/status`, "utf8"))?.[0] ?? "");
    socket.close();
  });

  for (const protocol of ["h2", "http/1.1"]) {
    it(`loses no POST of h2load over ${protocol} in updates`, lacking(H2LOAD), async () => {
      await using host = ProxyHost.create(root);
      let task = await host.task("v0");
      await host.apply([route("shop", [task])]);
      const body = join(host.temporary, "body");
      writeFileSync(body, "x");
      const load = spawn(H2LOAD, [
        ...["-n5000", "-c8", "-m1", "-d", body, `--npn-list=${protocol}`],
        ...["--connect-to=127.0.0.1:443", "https://shop.test/"],
      ]);
      const report = text(load.stdout);
      const isOver = () => load.exitCode !== null;
      let updates = 0;
      while (!isOver()) {
        const { requests } = task;
        await until(() => requests.length >= 500 || isOver(), { what: "requests" });
        task = await update(host, task, `v${++updates}`);
      }
      assert.match(await report, /5000 succeeded, 0 failed.*\nstatus codes: 5000 2xx/);
      assert.ok(updates > 1);
    });
  }

  it("redirects curl, and takes its upload over HTTP/2", async () => {
    await using host = ProxyHost.create(root);
    const own = await certificate("shop.test");
    await host.apply([route("shop", [await host.task("a")])], { tls: { certificates: [own] } });
    const [upload, trusted] = [join(host.temporary, "upload"), join(host.temporary, "ca.pem")];
    const bytes = randomBytes(48 * 1024 * 1024);
    writeFileSync(upload, bytes);
    writeFileSync(trusted, own.pem);
    const output = await runOk([
      ...["curl", "-sSL", "--noproxy", "*", "--connect-to", "::127.0.0.1:", "--cacert", trusted],
      ...["-T", upload, "-w", " %{http_version}", "http://shop.test/digest"],
    ]);
    assert.equal(output, `${createHash("sha256").update(bytes).digest("hex")} 2`);
  });

  it(
    "keeps Chromium with its slot, and its WebSocket open, in an update",
    lacking(CHROMIUM),
    async () => {
      await using host = ProxyHost.create(root);
      const [a, b] = [await host.task("a"), await host.task("b")];
      const chat = route("chat", [await host.task("chat")], {
        hosts: ["shop.test"],
        path: "/chat",
      });
      const servers = [a.server({ slot: 1 }), b.server({ slot: 2 })];
      const tls = { certificates: [await certificate("shop.test")] };
      await host.apply([route("shop", [], { servers }), chat], { tls });
      const args = [
        "--disable-gpu",
        "--no-proxy-server",
        "--host-resolver-rules=MAP shop.test 127.0.0.1",
      ];
      await using browser = await chromium.launch({ executablePath: CHROMIUM, args });
      const page = await browser.newPage({ ignoreHTTPSErrors: true });
      const first = await (await page.goto("http://shop.test/"))?.text();
      assert.equal(page.url(), "https://shop.test/");
      assert.equal(await page.evaluate(`performance.getEntries()[0].nextHopProtocol`), "h2");
      const post = `fetch("/", { method: "POST" }).then((response) => response.text())`;
      for (let asked = 0; asked < 4; asked++) assert.equal(await page.evaluate(post), first);
      await page.evaluate(
        `chat = new WebSocket("/chat"); new Promise((open) => (chat.onopen = () => open()))`,
      );
      await update(host, a, "next", [chat]);
      assert.equal(await page.evaluate(post), "next");
      const echo = `chat.send("open"); new Promise((got) => (chat.onmessage = ({ data }) => got(data)))`;
      assert.equal(await page.evaluate(echo), "open");
    },
  );
}

async function lookTwiceAtWaitingClient({ proxy }: ProxyHost): Promise<void> {
  const isWaiting = async () => /^LISTEN +1 /m.test(await runOk(["ss", "-Hltn", "sport = 80"]));
  await until(isWaiting, { what: "a waiting client" });
  await proxy.checkProcess();
  await proxy.checkProcess();
}
