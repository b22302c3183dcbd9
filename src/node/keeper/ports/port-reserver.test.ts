import assert from "node:assert/strict";
import { Server } from "node:net";
import { test } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { PortRequest, PortResult } from "../protocol.ts";
import { ANY_IPV4, type Binder, type BoundSocket, EVERYWHERE } from "./binder.ts";
import { OpenFiles } from "./open-files.ts";
import { PortReserver } from "./port-reserver.ts";

/** A host whose other processes use the ports in `taken` at the address `takenAt`. */
class FakeHost implements Binder {
  readonly taken = new Set<number>();
  takenAt = "127.0.0.53";
  addresses = [
    { address: "127.0.0.1", link: "lo" },
    { address: "192.168.99.100", link: "eth0" },
    { address: "fd00::1", link: "eth0" },
  ];
  readonly sockets = new Set<{ readonly port: number; readonly address: string }>();
  get bound(): number[] {
    return [...this.sockets].map(({ port }) => port);
  }
  get boundAt(): string[] {
    return [...this.sockets].map(({ address }) => address);
  }
  async bind({ port }: PortRequest, address: string) {
    const isWide = (one: string) => one === EVERYWHERE || one === ANY_IPV4;
    if (
      this.taken.has(port) &&
      (isWide(address) || isWide(this.takenAt) || address === this.takenAt)
    ) {
      throw Object.assign(new Error("bind"), { code: "EADDRINUSE" });
    }
    if (
      [...this.sockets].some(
        (own) => own.port === port && (own.address === address || own.address === EVERYWHERE),
      )
    )
      throw Object.assign(new Error("bind"), { code: "EADDRINUSE" });
    return this.#open(port, address);
  }
  adopt({ port }: PortRequest): BoundSocket {
    return this.#open(port, EVERYWHERE);
  }
  #open(port: number, address: string): BoundSocket {
    const own = { port, address };
    this.sockets.add(own);
    return { address, socket: undefined, close: async () => void this.sockets.delete(own) };
  }
}

const tcp = (port: number): PortRequest => ({ protocol: "tcp", port });
const reserved = (port: number): PortResult => ({ protocol: "tcp", port, state: "held" });
const busy = (port: number): PortResult => ({
  protocol: "tcp",
  port,
  state: "busy",
  reason: "address already in use",
});

function setUp(filesMax = 20_000) {
  const host = new FakeHost();
  const clock = new FakeClock();
  const changes: (readonly PortResult[])[] = [];
  const onChange = (ports: readonly PortResult[]) => void changes.push(ports);
  const reserver = new PortReserver({
    clock,
    log: silentLogger,
    binder: host,
    onChange,
    files: new OpenFiles(filesMax),
    readAddresses: () => host.addresses,
  });
  /** Lets time pass, and waits for the work of the timers. */
  const pass = async (ms: number) => {
    clock.advance(ms);
    await reserver.frozen(async () => {});
  };
  return { host, clock, changes, reserver, pass };
}

test("binds exactly the requested ports, and does nothing for a repeated request", async () => {
  const { host, changes, reserver, clock } = setUp();
  assert.deepEqual(await reserver.reserve([tcp(80), tcp(81)]), [reserved(80), reserved(81)]);
  assert.deepEqual(await reserver.reserve([tcp(80), tcp(81)]), [reserved(80), reserved(81)]);
  assert.equal(changes.length, 1);
  assert.deepEqual(await reserver.reserve([tcp(81)]), [reserved(81)]);
  assert.deepEqual(host.bound, [81]);
  assert.deepEqual(clock.pending(), []);
  await reserver.stop();
  assert.deepEqual(host.bound, []);
});

test("a port in use is reported, tried every second by one timer, and reported again when it is bound", async () => {
  const { host, clock, changes, reserver } = setUp();
  host.taken.add(80).add(81);
  assert.deepEqual(await reserver.reserve([tcp(80), tcp(81), tcp(82)]), [
    busy(80),
    busy(81),
    reserved(82),
  ]);
  assert.deepEqual(clock.pending(), ["keeper.ports.retry"]);

  clock.advance(1_000);
  await reserver.reserve([tcp(80), tcp(81), tcp(82)]);
  assert.equal(changes.length, 1, "no event without a change");

  host.taken.delete(80);
  clock.advance(1_000);
  await reserver.reserve([tcp(80), tcp(81), tcp(82)]);
  assert.equal(changes.length, 1, "a process that had the port may restart and take it back");
  clock.advance(5_000);
  await reserver.reserve([tcp(80), tcp(81), tcp(82)]);
  assert.deepEqual(changes.at(-1), [reserved(80), busy(81), reserved(82)]);
  assert.deepEqual(clock.pending(), ["keeper.ports.retry"]);

  await reserver.reserve([tcp(80)]);
  assert.deepEqual(clock.pending(), []);
});

test("no attempts after stop", async () => {
  const { host, clock, reserver } = setUp();
  host.taken.add(80);
  await reserver.reserve([tcp(80)]);
  await reserver.stop();
  assert.deepEqual(clock.pending(), []);
  assert.deepEqual(reserver.results(), []);
});

for (const protocol of ["tcp", "udp", "sctp"] as const) {
  const atEth0 = { protocol, port: 53, boundTo: ["eth0"] };

  test(`a limited ${protocol} port follows its interface and its label, beside another process`, async () => {
    const { host, reserver, pass } = setUp();
    host.taken.add(53);
    assert.deepEqual(await reserver.reserve([atEth0]), [{ ...atEth0, state: "held" }]);
    assert.deepEqual(host.boundAt, ["192.168.99.100", "fd00::1"]);
    host.addresses = [...host.addresses.slice(0, 1), { address: "10.0.0.7", link: "eth0" }];
    await pass(1_000);
    assert.deepEqual(host.boundAt, ["10.0.0.7"]);
    await reserver.reserve([{ ...atEth0, boundTo: ["lo"] }]);
    assert.deepEqual(host.boundAt, ["127.0.0.1"]);
    assert.deepEqual(await reserver.reserve([{ protocol, port: 53 }]), [{ ...busy(53), protocol }]);
    assert.deepEqual(host.boundAt, []);
  });
}

test("a port whose interface appears later stays with a process that has taken it meanwhile", async () => {
  const { host, reserver, pass } = setUp();
  const request = { ...tcp(53), boundTo: ["eth1"] };
  await reserver.reserve([request]);
  host.takenAt = ANY_IPV4;
  host.taken.add(53);
  host.addresses = [{ address: "10.0.0.7", link: "eth1" }];
  await pass(1_000);
  assert.deepEqual(reserver.results(), [{ ...busy(53), ...request }]);
});

test("a port of the previous keeper changes its addresses only after that one has closed it", async () => {
  const { host, reserver, pass } = setUp();
  const request = { ...tcp(53), boundTo: ["lo"] };
  reserver.adopt({ request: tcp(53), socket: new Server() });
  assert.deepEqual(await reserver.reserve([request]), [reserved(53)]);
  await pass(10_000);
  assert.deepEqual(reserver.results(), [{ ...request, state: "held" }]);
  assert.deepEqual(host.boundAt, ["127.0.0.1"]);
});

test("10,000 UDP ports fit into 20,000 files, and further ports leave files for other jobs", async () => {
  const { host, reserver } = setUp(20_000);
  const range = (length: number) =>
    Array.from({ length }, (_, at) => ({ protocol: "udp" as const, port: 10_000 + at }));
  assert.ok((await reserver.reserve(range(10_000))).every(({ state }) => state === "held"));
  const last = (await reserver.reserve(range(20_000))).at(-1);
  assert.match(last?.state === "busy" ? last.reason : "", /^too many open files: raise/);
  assert.equal(host.sockets.size, 20_000 - 4_096);
});

test("the services of one port are reserved or busy on their own, and may exchange addresses", async () => {
  const { host, reserver } = setUp();
  const at = (address: string, sharer?: number) => ({
    ...tcp(53),
    boundTo: [address],
    ...(sharer && { sharer }),
  });
  const states = async (...requests: PortRequest[]) =>
    (await reserver.reserve(requests)).map(({ sharer = 0, state }) => `${sharer} ${state}`).sort();
  await reserver.reserve([tcp(53)]);
  assert.deepEqual(await states(at("fd00::1", 1), at("127.0.0.1")), ["0 held", "1 held"]);
  assert.deepEqual(await states(at("127.0.0.1", 1), at("fd00::1")), ["0 held", "1 held"]);
  host.taken.add(53);
  assert.deepEqual(await states(at("127.0.0.53", 2), at("127.0.0.1")), ["0 held", "2 busy"]);
  assert.deepEqual(host.boundAt, ["127.0.0.1"]);
});
