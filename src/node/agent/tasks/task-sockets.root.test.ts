import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { serversOf, socketsOf } from "./task-sockets.ts";

const skip = process.getuid?.() !== 0 && "only root can enter a process' network namespace";

const HAS_IPV6 = existsSync("/proc/net/if_inet6");
/** The ports are fixed, because the kernel may choose one port twice for different addresses. */
const SERVERS = [
  { port: 81, host: "0.0.0.0", ipv6Only: false },
  { port: 82, host: "127.0.0.2", ipv6Only: false },
  { port: 83, host: "::", ipv6Only: false },
  { port: 84, host: "::1", ipv6Only: true },
  { port: 85, host: "::ffff:127.0.0.1", ipv6Only: false },
  { port: 86, host: "::", ipv6Only: true },
].filter(({ host }) => HAS_IPV6 || !host.includes(":"));
const PROGRAM = `
  child_process.execFileSync("ip", ["link", "set", "lo", "up"]);
  const listening = ${JSON.stringify(SERVERS)}.map((at) => events.once(net.createServer().listen(at), "listening"));
  Promise.all(listening).then(() => process.send("ready"));`;

describe("the sockets of a process in its own network namespace", { skip }, () => {
  let task: ChildProcess;

  before(async () => {
    task = spawn("unshare", ["--net", process.execPath, "--eval", PROGRAM], {
      stdio: ["ignore", "ignore", "inherit", "ipc"],
    });
    const [message] = await Promise.race([once(task, "message"), once(task, "exit")]);
    assert.equal(message, "ready");
  });
  after(() => void task.kill());

  for (const [way, read] of [
    ["socket diagnosis", serversOf],
    ["the tables", socketsOf],
  ] as const) {
    it(`serve the ports that other hosts can reach, by ${way}`, async () => {
      const ipv6 = HAS_IPV6 ? ["tcp/83", "tcp/86"] : [];
      const found = await read(Number(task.pid));
      assert.deepEqual(found?.served, new Set(["tcp/81", ...ipv6]));
      assert.deepEqual(found.served6, new Set(ipv6));
    });
  }

  it("have their addresses, and show a server that takes no IPv4 clients", async () => {
    const { listeners = [] } = (await serversOf(Number(task.pid))) ?? {};
    for (const { port, host, ipv6Only } of SERVERS.filter((one) => !one.host.includes("ffff"))) {
      assert.deepEqual(
        listeners.filter((found) => found.port === port),
        [{ protocol: "tcp", port, address: host, isIPv6Only: ipv6Only }],
      );
    }
  });
});
