import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { InvalidParameterError, UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { HTTPKeeperClient } from "./client.ts";
import { ControlServer } from "./control-server.ts";
import type { NameSetChange } from "./dns/name-sets.ts";
import { AppliedEndpoints } from "./plugin/applied-endpoints.ts";
import type { KeeperStatus, PortRequest, PortResult } from "./protocol.ts";

const STATUS: KeeperStatus = {
  version: "v1",
  pid: 7,
  networkNamespace: "net:[1]",
  dataDir: "/var/lib/weft",
  ports: [
    { protocol: "tcp", port: 80, state: "held" },
    { protocol: "udp", port: 53, state: "busy", reason: "address already in use" },
  ],
  endpoints: [
    { networkID: "n", endpointID: "e", address: "10.0.0.5", link: "wv1", state: "joined" },
  ],
};

/** A control server whose handlers only record their calls. */
class Rig implements AsyncDisposable {
  readonly directory = mkdtempSync(join(tmpdir(), "weft-keeper-"));
  readonly socketPath = join(this.directory, "keeper.sock");
  readonly client = new HTTPKeeperClient({ socketPath: this.socketPath });
  readonly asked: (readonly PortRequest[])[] = [];
  readonly commands: (readonly string[])[] = [];
  readonly names: NameSetChange[] = [];
  readonly kept: (readonly string[])[] = [];
  /** `reservePorts` waits for this promise. */
  gate: Promise<void> = Promise.resolve();
  readonly applied = new AppliedEndpoints({ clock: new FakeClock(), log: silentLogger });
  stopped = 0;
  endsOnStop = false;
  readonly control = new ControlServer({
    log: silentLogger,
    status: () => STATUS,
    reservePorts: async (ports): Promise<readonly PortResult[]> => {
      this.asked.push(ports);
      await this.gate;
      return ports.map((port) => ({ ...port, state: "held" }));
    },
    changeNames: async (change) => void this.names.push(change),
    keepNames: async (sets) => void this.kept.push(sets),
    addresses: { held: [], hold: async () => {} },
    restore: async () => {},
    expectStop: () => {},
    applied: this.applied,
    probes: { listenAt: async () => {} },
    signals: { follow: async () => [] },
    handOver: async (command) => void this.commands.push(command),
    stop: () => {
      this.stopped++;
      if (this.endsOnStop) this.control.server.close();
    },
  });

  static async create(): Promise<Rig> {
    const rig = new Rig();
    rig.control.server.listen(rig.socketPath);
    await once(rig.control.server, "listening");
    return rig;
  }

  async raw(text: string): Promise<string> {
    const socket = connect(this.socketPath);
    socket.write(text);
    let answer = "";
    for await (const chunk of socket) answer += String(chunk);
    return answer;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.control.server.closeAllConnections();
    this.control.server.close();
    rmSync(this.directory, { recursive: true });
  }
}

test("status, ports, handover and stop pass the socket unchanged", async () => {
  await using rig = await Rig.create();
  assert.deepEqual(await rig.client.status(), STATUS);
  const ports = [{ protocol: "udp", port: 53 }] as const;
  assert.deepEqual(await rig.client.reservePorts(ports), [{ ...ports[0], state: "held" }]);
  assert.deepEqual(rig.asked, [ports]);
  await rig.client.handOver(["/bin/weft"]);
  assert.deepEqual(rig.commands, [["/bin/weft"]]);
  assert.equal(rig.stopped, 1, "a keeper that has handed over exits");
  rig.endsOnStop = true;
  await rig.client.stop();
  await assert.rejects(rig.client.status(), UnavailableError);
});

test("a reader gets the whole state at once, then each change, until its signal aborts", async () => {
  await using rig = await Rig.create();
  const abort = new AbortController();
  const events = rig.client.events(abort.signal);
  assert.deepEqual((await events.next()).value, { kind: "ports", ports: STATUS.ports });
  const { endpoints } = STATUS;
  assert.deepEqual((await events.next()).value, { kind: "endpoints", endpoints });
  rig.control.publish({ kind: "endpoints", endpoints: [] });
  assert.deepEqual((await events.next()).value, { kind: "endpoints", endpoints: [] });
  abort.abort();
  assert.equal((await events.next()).done, true);
});

test("a container waits while a reader is connected, until its endpoint is confirmed", async () => {
  await using rig = await Rig.create();
  await rig.applied.untilApplied("before");
  const abort = new AbortController();
  await rig.client.events(abort.signal).next();
  const started: string[] = [];
  const waits = ["one", "two"].map((id) =>
    rig.applied.untilApplied(id).then(() => started.push(id)),
  );
  await rig.client.confirmEndpoints(["two"]);
  assert.deepEqual(started, ["two"]);
  abort.abort();
  await Promise.all(waits);
});

test("a reader that keeps up gets all events, however long they are", async () => {
  await using rig = await Rig.create();
  const abort = new AbortController();
  const events = rig.client.events(abort.signal);
  await events.next();
  await events.next();
  const ports = Array.from({ length: 40_000 }, (_, port) => {
    return { protocol: "tcp", port: port + 1, state: "held" } as const;
  });
  rig.control.publish({ kind: "ports", ports });
  assert.deepEqual((await events.next()).value, { kind: "ports", ports });
  abort.abort();
});

test("names pass the socket unchanged", async () => {
  await using rig = await Rig.create();
  const change: NameSetChange = {
    set: "network-4097",
    suffix: "front",
    subnets: ["10.0.1.0/24", "fd00::/64"],
    listen: ["127.0.0.1:9353", "[::1]:53"],
    base: "a",
    revision: "b",
    more: true,
    put: [
      {
        id: "web",
        entries: [
          { names: ["web", "www"], addresses: ["10.0.1.2", "fd00::2"], reverse: "web" },
          { names: ["_80._tcp.web"], hosts: ["all"], ports: [{ host: "all", port: 80 }] },
        ],
      },
    ],
    remove: ["old"],
  };
  await rig.client.changeNames(change);
  await rig.client.keepNames(["network-4097"]);
  assert.deepEqual([rig.names, rig.kept], [[change], [["network-4097"]]]);
  const refused: [Partial<NameSetChange>, RegExp][] = [
    [{ set: "../etc" }, /invalid ID for a set of names/],
    [{ suffix: "a b" }, /not a valid DNS name/],
    [{ subnets: ["10.0.1.0/33"] }, /not a subnet/],
    [{ listen: ["127.0.0.1"] }, /not an address and port/],
    [{ put: [{ id: "x", entries: [{ names: ["a..b"] }] }] }, /not a valid DNS name/],
    [{ put: [{ id: "x", entries: [{ names: ["a"], addresses: ["10.0.1"] }] }] }, /IP address/],
  ];
  for (const [part, reason] of refused) {
    await assert.rejects(rig.client.changeNames({ ...change, ...part }), reason);
  }
  assert.equal(rig.names.length, 1);
});

test("invalid requests are refused with a reason", async () => {
  await using rig = await Rig.create();
  const tooHigh = [{ protocol: "tcp", port: 70_000 }] as const;
  await assert.rejects(rig.client.reservePorts(tooHigh), InvalidParameterError);
  await assert.rejects(rig.client.handOver([]), /command is empty/);
  const head = "Host: keeper\r\nConnection: close\r\n";
  assert.match(await rig.raw(`GET /nothing HTTP/1.1\r\n${head}\r\n`), /404.*has no GET \/nothing/s);
  const body = `PUT /ports HTTP/1.1\r\n${head}Content-Length: 2\r\n\r\n[]`;
  assert.match(await rig.raw(body), /400.*not an object/s);
  assert.deepEqual(rig.asked, []);
});

test("a client that disconnects before the answer does no harm", async () => {
  await using rig = await Rig.create();
  const { promise, resolve } = Promise.withResolvers<void>();
  rig.gate = promise;
  const socket = connect(rig.socketPath);
  socket.write('PUT /ports HTTP/1.1\r\nHost: keeper\r\nContent-Length: 12\r\n\r\n{"ports":[]}');
  const [server] = (await once(rig.control.server, "connection")) as [NodeJS.EventEmitter];
  await once(rig.control.server, "request");
  socket.destroy();
  await once(server, "close");
  resolve();
  assert.deepEqual(await rig.client.status(), STATUS);
});

test("a missing keeper is an UnavailableError, so the call can be repeated", async () => {
  const client = new HTTPKeeperClient({ socketPath: "/nowhere/keeper.sock" });
  await assert.rejects(client.status(), UnavailableError);
  await assert.rejects(client.events(new AbortController().signal).next(), UnavailableError);
});
