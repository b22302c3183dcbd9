/**
 * The contract of the transport between nodes and managers. The product's server and client pass it on real gRPC and TLS,
 * and on the simulated ones.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import * as realFiles from "node:fs";
import { test as realTest } from "node:test";
import { create } from "@bufbuild/protobuf";
import { systemClock } from "../../../../src/base/clock.ts";
import {
  ConflictError,
  UnauthorizedError,
  UnavailableError,
  type WeftError,
} from "../../../../src/base/errors.ts";
import { newID } from "../../../../src/base/ids.ts";
import { silentLogger } from "../../../../src/base/logger.ts";
import { createManagerCertificates } from "../../../../src/manager/ca/cluster-ca.ts";
import { createRootCA, RootCA } from "../../../../src/manager/ca/root-ca.ts";
import { ManagerServer } from "../../../../src/manager/dispatcher/manager-server.ts";
import type { AcceptedStream } from "../../../../src/manager/dispatcher/node-frames.ts";
import { transportContract } from "../../../../src/node/gossip/testing/transport-contract.ts";
import { SocketTransport } from "../../../../src/node/gossip/transport-socket.ts";
import { memberCredentials } from "../../../../src/shared/certificates/client.ts";
import { MANAGER_SERVER_NAME } from "../../../../src/shared/certificates/identity.ts";
import * as wire from "../../../../src/shared/protocol/gen/weft_pb.ts";
import { isTrustError, RpcClient, toGrpcError } from "../../../../src/shared/protocol/rpc.ts";
import { test as simulatedTest } from "../etcd/simulated.ts";
import * as simulatedFiles from "../platform/fs.ts";

type Files = {
  mkdtempSync(prefix: string): string;
  rmSync(path: string, options: { recursive: true }): void;
};

const PATIENT = { deadlineMs: 60_000 };
const ROOT = create(wire.GetRootCACertificateRequestSchema);
const issue = (csr: string) => create(wire.IssueNodeCertificateRequestSchema, { csr });
const heartbeat = (clockMs: number) =>
  create(wire.AgentFrameSchema, {
    kind: { case: "heartbeat", value: { clockMs: BigInt(clockMs) } },
  });

async function newCertificates(directory: string) {
  const rootCA = new RootCA(await createRootCA(Date.now()));
  const identity = { nodeID: newID<never>(), clusterID: newID<never>() };
  return await createManagerCertificates({
    ...identity,
    rootCA,
    directory,
    validityMs: 3_600_000,
    clock: systemClock,
  });
}

/** A manager's port with simple handlers, and a way to connect to it. */
async function startPort(files: Files) {
  const stack = new AsyncDisposableStack();
  const directory = files.mkdtempSync("/tmp/weft-rpc-");
  stack.defer(() => files.rmSync(directory, { recursive: true }));
  const certificates = await newCertificates(`${directory}/own`);
  const session = Promise.withResolvers<AcceptedStream>();
  const published: string[] = [];
  const server = new ManagerServer(
    {
      certificates,
      log: silentLogger,
      dispatcher: {
        accept: (accepted) => session.resolve(accepted),
        async publishLogs(_identity, requests) {
          for await (const { subscriptionId } of requests) published.push(subscriptionId);
        },
      },
      nodeCA: {
        rootCertificate: () => "a root of 23 characters",
        isMember: () => true,
        issue: ({ csr }) =>
          csr === "refuse" ? Promise.reject(new ConflictError("not now")) : new Promise(() => {}),
      },
    },
    { host: "127.0.0.1", port: 0 },
  );
  await server.start();
  stack.defer(() => server.stop());
  const addr = `127.0.0.1:${server.address.port}`;
  const connect = (material = certificates.material, limit: { receiveBytesMax?: number } = {}) => {
    const credentials = memberCredentials(material);
    const client = new RpcClient({ addr, credentials, serverName: MANAGER_SERVER_NAME, ...limit });
    return stack.adopt(client, () => client.close());
  };
  const openSession = (client = connect()) => {
    const stream = client.duplex(wire.Dispatcher.method.session);
    const received: number[] = [];
    const ended = new Promise<WeftError | undefined>((resolve) => {
      stream.on("data", ({ sequence }: wire.ManagerFrame) => received.push(sequence));
      stream
        .on("error", (error) => resolve(client.error(error)))
        .on("end", () => resolve(undefined));
    });
    stream.write(heartbeat(1));
    return { stream, received, ended };
  };
  const stranger = async () => (await newCertificates(`${directory}/other`)).material;
  return Object.assign(stack, {
    addr,
    server,
    certificates,
    published,
    connect,
    openSession,
    stranger,
    accepted: session.promise,
  });
}

function rpcContract(
  name: string,
  files: Files,
  test: (name: string, run: () => Promise<void>) => unknown,
) {
  const { getRootCACertificate, issueNodeCertificate } = wire.NodeCA.method;
  const it = (
    behaviour: string,
    run: (port: Awaited<ReturnType<typeof startPort>>) => Promise<void>,
  ) =>
    void test(`${name}: ${behaviour}`, async () => {
      await using port = await startPort(files);
      await run(port);
    });

  it("a call returns its answer, or the class and text of the server's error", async (port) => {
    const client = port.connect();
    const { certificate } = await client.unary(getRootCACertificate, ROOT, PATIENT);
    assert.equal(certificate, "a root of 23 characters");
    const refusal = new ConflictError("rpc error: code = FailedPrecondition desc = not now");
    await assert.rejects(client.unary(issueNodeCertificate, issue("refuse"), PATIENT), {
      name: refusal.name,
      message: refusal.message,
    });
  });

  it("a call without an answer ends at its deadline", async (port) => {
    const call = port.connect().unary(issueNodeCertificate, issue("hang"), { deadlineMs: 20 });
    await assert.rejects(call, /code = DeadlineExceeded/);
  });

  it("a message above the limit ends its call", async (port) => {
    const client = port.connect(undefined, { receiveBytesMax: 10 });
    await assert.rejects(
      client.unary(getRootCACertificate, ROOT, PATIENT),
      /code = ResourceExhausted/,
    );
  });

  it("a closed port refuses the connection", async (port) => {
    await port.server.stop();
    const call = port.connect().unary(getRootCACertificate, ROOT, PATIENT);
    await assert.rejects(call, new RegExp(`dial tcp ${port.addr}: connect: connection refused`));
  });

  it("a session has its node's identity, keeps the order, and ends after its last frame", async (port) => {
    const node = port.openSession();
    node.stream.write(heartbeat(2));
    node.stream.end();
    const { stream, identity, remoteAddress } = await port.accepted;
    assert.deepEqual([identity, remoteAddress], [port.certificates.identity, "127.0.0.1"]);
    const frames: unknown[] = [];
    await once(
      stream.on("data", (frame) => frames.push(frame)),
      "end",
    );
    assert.deepEqual(frames, [heartbeat(1), heartbeat(2)]);
    for (const sequence of [7, 8]) stream.write(create(wire.ManagerFrameSchema, { sequence }));
    stream.end();
    assert.equal(await node.ended, undefined);
    assert.deepEqual(node.received, [7, 8]);
  });

  it("a manager's error ends the session with its class", async (port) => {
    const node = port.openSession();
    (await port.accepted).stream.emit("error", toGrpcError(new ConflictError("go away")));
    assert.ok((await node.ended) instanceof ConflictError);
  });

  it("a manager notices a cancelled session", async (port) => {
    const node = port.openSession();
    const cancelled = once((await port.accepted).stream, "cancelled");
    node.stream.cancel();
    await cancelled;
    assert.ok((await node.ended) instanceof UnavailableError);
  });

  it("both sides notice a cut connection", async (port) => {
    const node = port.openSession();
    const { stream, cutConnection } = await port.accepted;
    const cancelled = once(stream, "cancelled");
    cutConnection();
    await cancelled;
    assert.ok((await node.ended) instanceof UnavailableError);
  });

  it("a stream of requests is answered after its end", async (port) => {
    const answered = Promise.withResolvers<Error | undefined>();
    const stream = port.connect().writable(wire.Dispatcher.method.publishLogs, answered.resolve);
    for (const subscriptionId of ["a", "b"])
      stream.write(create(wire.PublishLogsRequestSchema, { subscriptionId }));
    stream.end();
    assert.equal(await answered.promise, undefined);
    assert.deepEqual(port.published, ["a", "b"]);
  });

  it("a node refuses a manager of another cluster", async (port) => {
    const error = await port.openSession(port.connect(await port.stranger())).ended;
    assert.ok(error instanceof UnavailableError && isTrustError(error), error);
  });

  it("a manager refuses a session with a certificate of another cluster", async (port) => {
    const { rootCertificate } = port.certificates.material;
    const client = port.connect({ ...(await port.stranger()), rootCertificate });
    assert.ok((await port.openSession(client).ended) instanceof UnauthorizedError);
  });
}

rpcContract("real gRPC", realFiles, realTest);
rpcContract("simulated gRPC", simulatedFiles, simulatedTest);
// The gossip's own tests run this contract on real sockets.
transportContract(
  "simulated sockets",
  () => new SocketTransport({ host: "127.0.0.1", port: 0 }),
  simulatedTest,
);
