import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import type { MeshNode } from "../../../shared/mesh/mesh.ts";
import { TunnelWatch } from "./watch.ts";

function setUp(count = 2) {
  const clock = new FakeClock();
  const peers = Array.from({ length: count }, (_, index): MeshNode => {
    const nodeID = `n${index + 1}`;
    const underlayAddress = `192.168.9.${index + 1}`;
    return {
      nodeID,
      index,
      underlayAddress,
      overlayAddress: `10.255.0.${index + 1}`,
      addresses: [],
    };
  });
  /** Lost pings, such as "10.255.0.1" or "10.255.0.1 full". */
  const lost = new Set<string>();
  /** Peers that get no datagrams with checksums. */
  const garbled = new Set<string>();
  /** Milliseconds since a peer's last packet arrived, if one did. */
  const received = new Map<string, number>();
  /** The percentage of lost pings. Only the first single packet is lost. */
  const lossy = new Map<string, number>();
  let [pings, hasLost] = [0, false];
  const run: RunTool = async (tool, args) => {
    assert.equal(tool, "ping");
    pings += 1;
    const address = args.at(-1) ?? "";
    const isFull = args.includes("-M");
    if (isFull) assert.equal(args[args.indexOf("-s") + 1], "1422");
    const isLost = lost.has(address) || (isFull && lost.has(`${address} full`));
    const stdout = `40 packets transmitted, ${lossy.get(address) ?? 0}% packet loss, time 990ms`;
    return { status: isLost ? 1 : 0, stdout, stderr: "" };
  };
  let changes = 0;
  const watch = new TunnelWatch({
    clock,
    run,
    readMTU: async () => 1_450,
    longest: async (address) => {
      if (lossy.has(address) && !hasLost) {
        hasLost = true;
        return false;
      }
      return ![lost.has(address), lost.has(`${address} full`), garbled.has(address)].includes(true);
    },
    checksums: async (address) => !garbled.has(address),
    lastInboundPing: async (address) => received.get(address),
    peers: () => peers,
    onChange: () => (changes += 1),
  });
  const pass = async (ms: number) => {
    for (let left = ms; left > 0; left -= 1_000) {
      clock.advance(1_000);
      for (let turn = 0; turn < 5; turn++) await setImmediate();
    }
  };
  return {
    watch,
    pass,
    lost,
    lossy,
    garbled,
    received,
    peers,
    pings: () => pings,
    changes: () => changes,
  };
}

test("a peer that answers neither small nor full-size packets twice running is without a tunnel", async () => {
  const { watch, pass, lost } = setUp();
  watch.start();
  await pass(30_000);
  assert.deepEqual([...watch.peerProblems()], []);
  lost.add("10.255.0.2");
  await pass(40_000);
  assert.deepEqual([...watch.peerProblems()], [["n2", "tunnel"]]);
  lost.clear();
  await pass(40_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a peer that answers only small packets is behind an MTU black hole", async () => {
  const { watch, pass, lost } = setUp();
  lost.add("10.255.0.1 full");
  watch.start();
  await pass(2_000);
  assert.deepEqual([...watch.peerProblems()], [], "one lost answer is none");
  await pass(2_000);
  assert.deepEqual([...watch.peerProblems()], [["n1", "mtu"]]);
  await watch.stop();
});

test("a loss is named while it lasts, also while its peer seems dead", async () => {
  const { watch, pass, lossy, lost, peers } = setUp();
  lossy.set("10.255.0.2", 37.5);
  watch.start();
  await pass(60_000);
  assert.deepEqual([...watch.peerProblems()], [["n2", "loss"]]);
  peers.pop();
  await pass(120_000);
  assert.deepEqual([...watch.peerProblems()], [["n2", "loss"]]);
  lost.add("10.255.0.2");
  await pass(5_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a suspected peer is tested at once: a loss is named, and a dead peer gets one test", async () => {
  const { watch, pass, lossy, lost, peers, pings } = setUp();
  watch.start();
  await pass(5_000);
  const [dead, faulty] = peers.splice(0) as [MeshNode, MeshNode];
  lost.add(dead.overlayAddress);
  watch.suspect(dead);
  await pass(22_000);
  assert.deepEqual([pings(), watch.peerProblems().size], [1, 0]);
  lossy.set(faulty.overlayAddress, 75);
  watch.suspect(faulty);
  await pass(3_000);
  assert.deepEqual([...watch.peerProblems()], [["n2", "loss"]]);
  await watch.stop();
});

test("a loss ends with the first test that loses few pings", async () => {
  const { watch, pass, lossy } = setUp(1);
  lossy.set("10.255.0.1", 75);
  watch.start();
  await pass(4_000);
  assert.deepEqual([...watch.peerProblems()], [["n1", "loss"]]);
  lossy.set("10.255.0.1", 2.5);
  await pass(2_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a healthy peer gets one packet in 15 seconds, and a dead one none", async () => {
  const { watch, pass, peers, pings, lost } = setUp(3);
  watch.start();
  await pass(96_000);
  assert.equal(pings(), 0, "no program is started for them");
  lost.add("10.255.0.3");
  await pass(70_000);
  assert.deepEqual([...watch.peerProblems().keys()], ["n3"]);
  peers.pop();
  await pass(16_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a peer that sends but does not answer has a path in one direction, until it answers", async () => {
  const { watch, pass, lost, received } = setUp();
  lost.add("10.255.0.1");
  received.set("10.255.0.1", 20_000);
  watch.start();
  await pass(10_000);
  assert.deepEqual(
    [...watch.peerProblems()],
    [["n1", "tunnel"]],
    "its packets arrived only before the fault",
  );
  received.set("10.255.0.1", 1_000);
  await pass(10_000);
  assert.deepEqual([...watch.peerProblems()], [["n1", "oneway"]]);
  received.clear();
  await pass(60_000);
  assert.deepEqual([...watch.peerProblems()], [["n1", "oneway"]]);
  await pass(400_000);
  assert.deepEqual([...watch.peerProblems()], [["n1", "tunnel"]], "its last ping is too old");
  lost.clear();
  await pass(60_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a peer that answers pings and drops datagrams with wrong checksums is reported", async () => {
  const { watch, pass, garbled } = setUp();
  garbled.add("10.255.0.2");
  watch.start();
  await pass(30_000);
  assert.deepEqual([...watch.peerProblems()], [["n2", "checksum"]]);
  garbled.clear();
  await pass(30_000);
  assert.deepEqual([...watch.peerProblems()], []);
  await watch.stop();
});

test("a probe that is under way ends with the watch, and is not reported as a problem", async () => {
  for (const hangs of ["longest", "ping", "checksums"] as const) {
    const { peers } = setUp(1);
    const clock = new FakeClock();
    const asked = Promise.withResolvers<void>();
    let changes = 0;
    const untilEnded = (signal: AbortSignal | undefined) =>
      new Promise<never>((_, reject) => {
        signal?.addEventListener("abort", () => reject(signal.reason as Error));
        asked.resolve();
      });
    const watch = new TunnelWatch({
      clock,
      run: async (_tool, _args, _stdin, signal) =>
        hangs === "ping" ? untilEnded(signal) : { status: 0, stdout: "", stderr: "" },
      readMTU: async () => 1_450,
      longest: async (_address, _mtu, signal) => hangs === "longest" && untilEnded(signal),
      checksums: (_address, signal) => untilEnded(signal),
      peers: () => peers,
      onChange: () => (changes += 1),
    });
    watch.start();
    clock.advance(2_000);
    await asked.promise;
    await watch.stop();
    assert.equal(changes, 0);
    assert.deepEqual(clock.pending(), []);
    assert.equal(watch.peerProblems().size, 0);
  }
});
