import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { test } from "node:test";
import { OpenFiles } from "./open-files.ts";
import { adoptTCP, bindTCP, ProxiedConnections } from "./tcp-port.ts";
import { proxyConnection } from "./userspace-proxy.ts";

/** A server at 127.0.0.1 and a client that reaches it through the proxy. */
class Rig implements AsyncDisposable {
  readonly server: Socket;
  readonly client: Socket;
  /** Resolves when the proxied connection has ended. */
  readonly ended: Promise<void>;
  readonly #listeners: readonly Server[];

  private constructor(
    init: Pick<Rig, "server" | "client" | "ended">,
    listeners: readonly Server[],
  ) {
    this.server = init.server;
    this.client = init.client;
    this.ended = init.ended;
    this.#listeners = listeners;
  }

  static async create(): Promise<Rig> {
    const back = await listener();
    const front = await listener();
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    front.on("connection", (socket: Socket) => proxyConnection(socket, portOf(back), resolve));
    const accepted = once(back, "connection") as Promise<[Socket]>;
    const client = connect({ port: portOf(front), host: "127.0.0.1", allowHalfOpen: true });
    const [server] = await accepted;
    for (const socket of [client, server]) socket.on("error", () => {});
    return new Rig({ server, client, ended }, [back, front]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of [this.client, this.server]) socket.destroy();
    await this.ended;
    for (const listening of this.#listeners) listening.close();
  }
}

test("bytes pass in both directions, and each direction ends by itself", async () => {
  await using rig = await Rig.create();
  rig.client.end("question");
  assert.equal(await textOf(rig.server), "question");
  // The client closed its side before. The answer still arrives.
  rig.server.end("answer");
  assert.equal(await textOf(rig.client), "answer");
  await rig.ended;
});

test("a reset of either side resets the other", async () => {
  for (const [from, to] of [
    ["client", "server"],
    ["server", "client"],
  ] as const) {
    await using rig = await Rig.create();
    // Data has passed in both directions, so the connection is complete.
    rig.client.write("x");
    await once(rig.server, "data");
    rig.server.write("y");
    await once(rig.client, "data");
    const reset = once(rig[to], "error") as Promise<[NodeJS.ErrnoException]>;
    rig[from].resetAndDestroy();
    assert.equal((await reset)[0].code, "ECONNRESET", `${from} to ${to}`);
    await rig.ended;
  }
});

test("without a server at 127.0.0.1 the client is reset at once", async () => {
  const front = await listener();
  const back = await listener();
  // A connected client's own port: no server can listen there.
  const other = connect(portOf(back), "127.0.0.1");
  await once(other, "connect");
  const { promise: ended, resolve } = Promise.withResolvers<void>();
  front.on("connection", (socket: Socket) =>
    proxyConnection(socket, other.localPort ?? 0, resolve),
  );
  const client = connect(portOf(front), "127.0.0.1");
  const [error] = (await once(client, "error")) as [NodeJS.ErrnoException];
  assert.equal(error.code, "ECONNRESET");
  await ended;
  other.destroy();
  for (const listening of [front, back]) listening.close();
});

test("a side that does not read slows the other down", async () => {
  await using rig = await Rig.create();
  const chunk = Buffer.alloc(1024 * 1024);
  const most = 64;
  let written = 0;
  // Until the buffers of the system and the proxy are full, which is far below this limit.
  while (written < most && (await writes(rig.client, chunk))) written += 1;
  assert.ok(written < most, `${written} MiB were accepted although nothing reads them`);
  let received = 0;
  rig.server.on("data", (data: Buffer) => {
    received += data.length;
  });
  rig.client.end();
  await once(rig.server, "end");
  assert.equal(received, (written + 1) * chunk.length);
});

test("many idle connections to one port do not block another port", async () => {
  const [busy, other, front] = [await listener(), await listener(), await listener()];
  for (const back of [busy, other]) {
    back.on("connection", (socket: Socket) => socket.on("error", () => {}));
  }
  const proxied = new ProxiedConnections(new OpenFiles(), 3);
  let to = portOf(busy);
  front.on("connection", (socket: Socket) => proxied.admit(socket, to));
  const open = async () => {
    const client = connect(portOf(front), "127.0.0.1");
    const ended = once(client, "error") as Promise<[NodeJS.ErrnoException]>;
    client.on("error", () => {});
    const reached = once(to === portOf(busy) ? busy : other, "connection");
    const first = await Promise.race([ended, reached.then(() => "served" as const)]);
    return { client, ended, first };
  };
  const idle = [await open(), await open(), await open()];
  const refused = await open();
  assert.notEqual(refused.first, "served", "its own port has its place from nobody");
  to = portOf(other);
  const served = await open();
  assert.equal(served.first, "served");
  assert.equal((await idle[2]?.ended)?.[0].code, "ECONNRESET");
  assert.deepEqual(
    idle.map(({ client }) => client.destroyed),
    [false, false, true],
  );
  const over = proxied.idle();
  proxied.reset();
  await over;
  for (const one of [busy, other, front]) one.close();
});

for (const origin of ["bound", "adopted"])
  test(`a client of the ${origin} port gets its answer after it has closed its own side`, async (t) => {
    const server = await listener();
    t.after(() => server.close());
    const port = portOf(server);
    const proxied = new ProxiedConnections(new OpenFiles());
    const adopt = async () => {
      const earlier = createServer().listen(port, "::1");
      await once(earlier, "listening");
      return adoptTCP(port, earlier, proxied);
    };
    const bound = await (origin === "bound" ? bindTCP(port, "::1", proxied) : adopt());
    t.after(() => bound.close());
    server.on("connection", (socket) => socket.resume().once("end", () => socket.end("answer")));
    const client = connect({ host: "::1", port, allowHalfOpen: true }).end("question");
    assert.equal(await textOf(client), "answer");
  });

/** Whether the socket accepted the data before the system's buffers were full. */
async function writes(socket: Socket, chunk: Buffer): Promise<boolean> {
  const flushed = new Promise<boolean>((resolve) => socket.write(chunk, () => resolve(true)));
  const stuck = (async () => {
    // Loopback moves a chunk within a few turns of the event loop.
    for (let turn = 0; turn < 2_000; turn++) await new Promise((next) => setImmediate(next));
    return false;
  })();
  return Promise.race([flushed, stuck]);
}

async function listener(): Promise<Server> {
  const server = createServer({ allowHalfOpen: true });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return server;
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

async function textOf(socket: Socket): Promise<string> {
  let text = "";
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) text += String(chunk);
  return text;
}
