/** How HAProxy's processes start, continue and end. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  appendFileSync,
  existsSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { it } from "node:test";
import { isInMemory } from "../../../src/base/disk/memory-directory.ts";
import { until } from "../../../src/lab/until.ts";
import type { ManagedHAProxy } from "../../../src/node/proxy/managed-haproxy.ts";
import { EarlierVersion, PREVIOUS_RELEASE } from "../../support/earlier-version.ts";
import { ask, askRaw, presented, startLoad, webSocket } from "./clients.ts";
import { certificate, ProxyHost, route } from "./proxy-host.ts";
import type { Task } from "./tasks.ts";

const withHistory = { skip: (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false };

async function proxyOf({ program }: EarlierVersion): Promise<typeof ManagedHAProxy> {
  const source = (path: string) => join(program, "../../src", path);
  // A process can configure Koffi only once.
  const own = new URL("../../../src/kernel/system/koffi.ts", import.meta.url);
  writeFileSync(source("kernel/system/koffi.ts"), `export { default } from "${own.href}";`);
  return (await import(source("node/proxy/managed-haproxy.ts"))).ManagedHAProxy;
}

/** The files with a private key on the file system of this directory, also below its mounts. */
function keysOnDisk(directory: string): readonly string[] {
  const script = 'mount --bind "$0" /mnt && cd /mnt && { grep -rl "PRIVATE KEY" . || [ $? = 1 ]; }';
  const { status, stdout } = spawnSync("unshare", ["--mount", "sh", "-c", script, directory]);
  assert.equal(status, 0);
  return String(stdout).split("\n").slice(0, -1);
}

export function processCases(root?: string): void {
  it("runs without privileges, outlives the daemon, and returns after a crash", async () => {
    await using host = ProxyHost.create(root);
    const [a, b] = [await host.task("a"), await host.task("b")];
    const tls = { certificates: [await certificate("shop.test")], thumbprint: "print" };
    await host.apply([route("shop", [a]), route("gone", [a])], { tls });
    const [pid = Number.NaN] = host.pids;
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    assert.match(status, /^Uid:(?:\t[1-9]\d*){4}$/m);
    assert.match(status, /^CapPrm:\t0+$/m);
    assert.equal(readlinkSync(`/proc/${pid}/root`), join(host.directory, "empty"));
    assert.equal(statSync(host.directory).mode & 0o777, 0o700);

    const check = async (answer: string, requests: number) => {
      assert.deepEqual(
        [await ask("https://shop.test/"), await presented("shop.test")],
        [answer, "shop.test"],
      );
      assert.equal(await ask("http://shop.test/.well-known/acme-challenge/t"), "t.print");
      assert.equal((await host.counts()).get("shop")?.requests["2xx"], requests);
    };
    await check("a", 1);
    await host.restartDaemon();
    assert.equal(await ask("https://shop.test/"), "a");
    // No manager has sent certificates to this daemon.
    await host.apply([route("shop", [b])]);
    assert.deepEqual([host.pids, await ask("http://gone.test/")], [[pid], "404"]);
    await check("b", 3);

    process.kill(pid, "SIGKILL");
    await until(() => host.pids.some((other) => other !== pid), { what: "another HAProxy" });
    await check("b", 4);

    await host.apply([]);
    await assert.rejects(ask("http://shop.test/"), { code: "ECONNREFUSED" });
    await until(() => !existsSync(host.directory), { what: "the removal of the files" });
  });

  it("leaves a port to the host's program, and takes it without a lost request when it is free", async () => {
    await using host = ProxyHost.create(root);
    const [a, b] = [await host.task("a"), await host.task("b")];
    const program = createServer((_, response) => response.end("program")).listen(443, "::1");
    await once(program, "listening");
    const routes = [route("shop", [a], { tls: "off" }), route("safe", [a])];
    const problems = await host.attempt(routes, {
      tls: { certificates: [await certificate("safe.test")] },
    });
    assert.deepEqual(problems, [{ kind: "port-conflict", port: 443 }]);
    assert.equal(await ask("http://safe.test/"), "a");
    program.close();
    await until(() => host.proxy.problems.length === 0, { what: "the free port" });
    assert.deepEqual(
      [await ask("http://safe.test/"), await ask("https://safe.test/")],
      ["308", "a"],
    );

    const socket = await webSocket("http://shop.test/");
    const load = startLoad("shop.test");
    await until(() => load.allGet("a"), { what: "answers" });
    const upgraded = host.pids.at(-1) ?? Number.NaN;
    appendFileSync(join(host.programs, "haproxy"), "# a new package\n");
    await host.apply(routes);
    assert.notEqual(host.pids.at(-1), upgraded);
    await host.restartDaemon();
    await host.apply(
      [route("shop", [], { servers: [a.server({ state: "draining" }), b.server()] })],
      { tls: { certificates: [] } },
    );
    await until(() => load.allGet("b") && a.connections.size === 1, { what: "the drain" });
    assert.deepEqual(await load.stop(), ["a", "b"]);

    // The retired process has the WebSocket, and the listening sockets too.
    const crashed = host.pids.at(-1) ?? Number.NaN;
    process.kill(crashed, "SIGKILL");
    await until(() => !host.pids.includes(crashed), { what: "the crash" });
    assert.equal(await ask("https://shop.test/"), "b");
    const plain = [route("shop", [], { servers: [a.server({ state: "draining" }), b.server()] })];
    await host.apply(plain, { ports: { http: 80 } });
    await assert.rejects(ask("https://shop.test/"), { code: "ECONNREFUSED" });
    await host.apply(plain);
    assert.equal(await ask("https://shop.test/"), "b");
    assert.equal(await socket.echo("still open"), "still open");
    socket.close();
    await until(() => host.pids.length === 1, { what: "the end of the retired processes" });
  });

  it("keeps its keys in memory, and leaves no mount", async (t) => {
    await using host = ProxyHost.create(root);
    if (await isInMemory(host.temporary)) return t.skip("/var/tmp is in memory");
    const tls = { certificates: [await certificate("shop.test")] };
    await host.apply([route("shop", [])], { tls });
    await host.restartDaemon();
    await host.apply([route("shop", [])]);
    assert.equal(await presented("shop.test"), "shop.test");
    assert.deepEqual(keysOnDisk(host.directory), []);
    const mounts = () => readFileSync("/proc/self/mounts", "utf8").split(host.directory).length - 1;
    assert.equal(mounts(), 1);
    await host.apply([]);
    await until(() => !existsSync(host.directory), { what: "the removal of the files" });
    assert.equal(mounts(), 0);
  });

  it("loses no request in an upgrade and a return", withHistory, async () => {
    await using earlier = await EarlierVersion.extract(PREVIOUS_RELEASE);
    const Earlier = await proxyOf(earlier);
    await using host = ProxyHost.create(root);
    const [a, b] = [await host.task("a"), await host.task("b")];
    const admin = route("admin", [a], { hosts: ["shop.test"], path: "/admin", allow: [] });
    const routesTo = (live: Task, draining: Task) => {
      const servers = [live.server(), draining.server({ state: "draining" })];
      return [route("shop", [], { servers, tls: "off" }), admin];
    };
    const disguised = () => askRaw(["GET //admin HTTP/1.1", "Host: shop.test"]);
    await host.restartDaemon(Earlier);
    await host.apply(routesTo(a, b), { tls: { certificates: [await certificate("shop.test")] } });
    const sockets = [await webSocket("http://shop.test/")];
    const load = startLoad("shop.test");
    try {
      await until(() => load.allGet("a"), { what: "answers" });
      await host.restartDaemon();
      // No manager has sent certificates to this daemon.
      await host.apply(routesTo(b, a));
      assert.deepEqual([await disguised(), await presented("shop.test")], ["400", "shop.test"]);
      await until(() => load.allGet("b"), { what: "answers after the upgrade" });
      if (!(await isInMemory(host.temporary))) {
        const keys = keysOnDisk(host.directory).filter((path) => !path.includes("placeholder"));
        assert.deepEqual(keys, []);
      }

      sockets.push(await webSocket("http://shop.test/"));
      await host.restartDaemon(Earlier);
      await host.apply(routesTo(a, b));
      await until(() => load.allGet("a"), { what: "answers after the return" });
      assert.equal(await presented("shop.test"), "shop.test");
      for (const socket of sockets) assert.equal(await socket.echo("still open"), "still open");
    } finally {
      for (const socket of sockets) socket.close();
      await load.stop();
    }
    assert.deepEqual(await load.stop(), ["a", "b"]);
  });

  it("starts beside a certificate that HAProxy refuses", async () => {
    await using host = ProxyHost.create(root);
    const good = await certificate("good.test");
    const bad = { hosts: ["bad.test"], pem: good.pem.replace("\nMII", "\nAAA") };
    const problems = await host.attempt([route("good", [])], {
      tls: { certificates: [bad, good] },
    });
    assert.deepEqual(
      problems.map(({ kind }) => kind),
      ["certificate"],
    );
    assert.equal(await presented("good.test"), "good.test");
  });

  it("names a missing, old or failing HAProxy, and needs none without a route", async () => {
    await using host = ProxyHost.create(root);
    const routes = [route("shop", [])];
    host.install('echo "HA-Proxy version 2.2.9-2+deb11u6 2023/12/23"');
    assert.deepEqual(await host.attempt(routes), [{ kind: "too-old", version: "2.2.9" }]);
    host.install('echo "HAProxy version 2.10.0"; echo "[ALERT]    (7) : no Lua" >&2; exit 1');
    const message = "HAProxy does not start: no Lua";
    assert.deepEqual(await host.attempt(routes), [{ kind: "failed", message }]);
    rmSync(join(host.programs, "haproxy"));
    assert.deepEqual(await host.attempt(routes), [{ kind: "missing" }]);
    await host.apply([]);
    assert.equal(existsSync(host.directory), false);
  });
}
