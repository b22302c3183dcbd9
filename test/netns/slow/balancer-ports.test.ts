/** A TCP balancer opens many short connections to one task through two nodes, with the settings from its guide. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { runOk } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import { CLIENT, inNamespace, Lab, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

/** More than the guide's ranges have ports, so that some are used again. */
const CONNECTIONS = 14_000;
const LOAD_MS = 900_000;
const TARGET_PORT = 81;

it("repeats at most one SYN in 1,000 with a range of source ports for each node", {
  skip: whyNot(),
}, async () => {
  const guide = readFileSync(join(REPOSITORY, "src/node/datapath/ACCESS.md"), "utf8");
  const servers = guide.match(/server n\d .* source .*/g) ?? [];
  assert.equal(servers.length, 2);
  await using lab = await Lab.make(["h1", "h2"]);
  const mesh = new Mesh(lab, [{ name: "b2", host: "h2", address: "10.255.0.11" }]);
  await mesh.startTasks();
  mesh.publish(8080, ["b2"]);
  const service = mesh.services.get(8080) ?? assert.fail();
  const ports = [{ protocol: "tcp", publishedPort: 8080, targetPort: TARGET_PORT }] as const;
  mesh.services.set(8080, { ...service, ports });
  await mesh.apply();
  const balancer = await lab.client("balancer", CLIENT);
  const serve = `require("node:net").createServer((socket) => socket.on("error", () => {}).once("data", () => socket.end("HTTP/1.0 200 OK\\r\\n\\r\\n"))).listen(${TARGET_PORT})`;
  await using _task = await listening(mesh.place("b2"), TARGET_PORT, process.execPath, "-e", serve);
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-balancer-"));
  const config = join(directory.path, "haproxy.cfg");
  const timeouts = ["connect", "client", "server"].map((kind) => `timeout ${kind} 60s`);
  const lines = [
    "listen front",
    "bind 127.0.0.1:80",
    "balance roundrobin",
    ...timeouts,
    ...servers,
  ];
  writeFileSync(config, `global\nmaxconn 100\n${lines.join("\n")}\n`);
  await using _haproxy = await listening(balancer, 80, "haproxy", "-db", "-f", config);

  const load = ["ab", "-q", "-n", `${CONNECTIONS}`, "-c", "16", "http://127.0.0.1/"];
  const report = await runOk(["ip", "netns", "exec", balancer.namespace, ...load], {
    timeoutMs: LOAD_MS,
  });
  assert.match(report, /Failed requests:\s+0\n/);
  const counters = await inNamespace(balancer.namespace, ["nstat", "-asz", "TcpExtTCPSynRetrans"]);
  const repeated = Number(/SynRetrans\s+(\d+)/.exec(counters)?.[1]);
  assert.ok(repeated <= CONNECTIONS / 1_000, `${repeated} of ${CONNECTIONS} SYNs were repeated`);
});

/** Resolves when the program listens on the port. It runs until the disposal. */
async function listening({ namespace }: Place, port: number, ...command: readonly string[]) {
  const child = spawn("ip", ["netns", "exec", namespace, ...command], { stdio: "inherit" });
  const ended = once(child, "exit");
  const listeners = () => inNamespace(namespace, ["ss", "-Hltn", `sport = ${port}`]);
  await until(listeners, { what: command[0] ?? "" });
  return {
    async [Symbol.asyncDispose]() {
      child.kill("SIGKILL");
      await ended;
    },
  };
}
