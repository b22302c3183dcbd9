import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { ENGINE_AWAY_MS } from "../../node/engine/engine.ts";
import { FakeEngineSocket } from "../../node/engine/testing/fake-engine-socket.ts";
import { HostForwarding } from "./host-forwarding.ts";

/** A member whose Engine names this backend, or none. */
async function hostWith(driver?: string) {
  const ran: string[] = [];
  const FirewallBackend = driver === undefined ? undefined : { Driver: driver };
  const engine = await FakeEngineSocket.serve((_, response) => {
    response.end(JSON.stringify({ FirewallBackend }));
  });
  let isStarted = true;
  const clock = new FakeClock();
  const forwarding = new HostForwarding({
    engine: {
      ping: async () => {
        if (!isStarted) throw new Error("no such socket");
        return await engine.client.ping();
      },
      call: (...call) => engine.client.call(...call),
    },
    clock,
    log: silentLogger,
    run: async (tool, args) => {
      ran.push([tool, ...args].join(" "));
      return { status: 0, stdout: "", stderr: "" };
    },
    isForwarding: () => false,
    startForwarding: async () => void ran.push("forward"),
  });
  const datapath = {
    audit: async () => [],
    uplink: {
      link: "eth0",
      address: "192.168.99.100",
      published: new Set<string>(),
      isAnyLink: false,
    },
  };
  const stopping = new AbortController();
  return {
    clock,
    engine,
    forwarding,
    ran,
    startEngine: (is: boolean) => void (isStarted = is),
    watch: () => forwarding.watch(datapath, stopping.signal),
  };
}

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise((resolve) => setImmediate(resolve));
}

describe("forwarding of a host", () => {
  for (const [driver, isLeft] of [
    [undefined, false],
    ["iptables+firewalld", false],
    ["nftables", true],
    ["nftables+firewalld", true],
  ] as const) {
    it(`is turned on once the Engine is up, with ${driver ?? "an Engine before 28.1"}`, async () => {
      const host = await hostWith(driver);
      await using _ = host.engine;
      assert.equal(host.forwarding.mayForward, false);
      const watching = host.watch();
      await until(() => host.forwarding.mayForward);
      host.clock.advance(ENGINE_AWAY_MS);
      await watching;
      assert.equal(host.forwarding.isLeft, isLeft);
      assert.deepEqual(host.ran, [], "the firewall is the Engine's");
    });
  }

  for (const [driver, reopens] of [
    ["iptables", false],
    ["nftables", true],
  ] as const) {
    it(`is closed for an Engine that does not start, and left so when it comes with ${driver}: ${!reopens}`, async () => {
      const host = await hostWith(driver);
      await using _ = host.engine;
      host.startEngine(false);
      const watching = host.watch();
      await until(() => host.clock.pending().includes("engine up"));
      host.clock.advance(ENGINE_AWAY_MS);
      await until(() => host.forwarding.mayForward);
      const closed = ["iptables -w -P FORWARD DROP", "iptables -w -N DOCKER-USER", "forward"];
      assert.deepEqual(host.ran, closed);
      host.startEngine(true);
      await until(() => host.clock.pending().includes("engine up"));
      host.clock.advance(ENGINE_AWAY_MS);
      await watching;
      assert.equal(host.ran.includes("iptables -w -P FORWARD ACCEPT"), reopens);
    });
  }
});
