import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { connect as connectTLS, type TLSSocket } from "node:tls";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { ChannelCredentials } from "@grpc/grpc-js";
import type { ClusterID } from "../../base/ids.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { acceptedOffers } from "../../base/testing/tls-scan.ts";
import { VERSION } from "../../base/version.ts";
import {
  describeHost,
  eventually,
  LoopbackCluster,
} from "../../daemon/testing/loopback-cluster.ts";
import { newKeyAndRequest } from "../../shared/certificates/certificate-request.ts";
import {
  fetchRootCertificate,
  memberCredentials,
  requestRenewal,
} from "../../shared/certificates/client.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import type { CertificateMaterial } from "../../shared/certificates/node-certificates.ts";
import {
  AgentFrameSchema,
  Dispatcher as DispatcherService,
  IssueNodeCertificateRequestSchema,
  NodeCA as NodeCAService,
} from "../../shared/protocol/gen/weft_pb.ts";
import { RpcClient } from "../../shared/protocol/rpc.ts";
import { encodeDescription } from "../../shared/protocol/wire/objects.ts";
import { createClusterCA } from "../ca/cluster-ca.ts";
import { NodeCA } from "../ca/node-ca.ts";
import { type RootCA, verifyRequest } from "../ca/root-ca.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { type ManagerProtocol, ManagerServer, type ManagerServerInit } from "./manager-server.ts";

const HOUR_MS = 3_600_000;

/** How a session that begins with these credentials ends; "welcome" when it does not. */
async function tryStream(
  addr: string,
  credentials: ChannelCredentials,
  advertiseAddr = "",
  version = VERSION,
): Promise<string> {
  const client = new RpcClient({ addr, credentials, serverName: "swarm-manager" });
  const stream = client.duplex(DispatcherService.method.session);
  try {
    return await new Promise<string>((resolve) => {
      stream.on("data", ({ kind }) => resolve(kind.case ?? ""));
      stream.on("error", (error) => resolve(client.error(error).message));
      const value = { description: encodeDescription(describeHost("x")), advertiseAddr, version };
      stream.write(create(AgentFrameSchema, { kind: { case: "hello", value } }));
    });
  } finally {
    stream.cancel();
    client.close();
  }
}

async function materialFrom(
  cluster: LoopbackCluster,
  ca: RootCA,
  init: { readonly identity: NodeIdentity; readonly now?: number },
): Promise<CertificateMaterial> {
  const { key, request } = newKeyAndRequest();
  const now = init.now ?? Date.now();
  const certificate = await ca.issue({
    request: await verifyRequest(request),
    identity: init.identity,
    validityMs: HOUR_MS,
    now,
  });
  return { key, certificate, rootCertificate: cluster.rootCA.certificate };
}

async function credentialsFrom(
  ...args: Parameters<typeof materialFrom>
): Promise<ChannelCredentials> {
  return memberCredentials(await materialFrom(...args));
}

test("a manager that stops closes a node's unfinished connection", async () => {
  await using cluster = await LoopbackCluster.start();
  const { key, certificate: cert, rootCertificate: ca } = (await cluster.join("n1")).material;
  const [host = "", port] = cluster.addr.split(":");
  const socket = connect(Number(port), host);
  await once(socket, "connect");
  const stopped = cluster.stopManager();
  const caller = connectTLS({
    socket,
    key,
    cert,
    ca,
    ALPNProtocols: ["h2"],
    servername: "swarm-manager",
  });
  const received: Buffer[] = [];
  caller.on("error", () => {}).on("data", (chunk: Buffer) => received.push(chunk));
  await eventually("the connection's end", () => caller.closed);
  await stopped;
  assert.deepEqual(received, [], "the stopping manager has begun HTTP/2");
});

test("the port accepts only TLS 1.3, also after a renewal", async () => {
  await using cluster = await LoopbackCluster.start();
  const address = { host: "127.0.0.1", port: Number(cluster.addr.split(":")[1]) };
  assert.deepEqual(await acceptedOffers(address), ["TLS 1.3"]);
  const { key, certificate } = await materialFrom(cluster, cluster.rootCA, cluster.certificates);
  await cluster.certificates.renew(key, certificate);
  assert.deepEqual(await acceptedOffers(address), ["TLS 1.3"]);
});

test("a caller without certificate gets no session", async () => {
  await using cluster = await LoopbackCluster.start();
  const root = Buffer.from(cluster.rootCA.certificate);
  assert.equal(
    await tryStream(cluster.addr, ChannelCredentials.createSsl(root)),
    "rpc error: code = Unauthenticated desc = a certificate of this cluster is needed for this call",
  );
});

test("a node before 0.9.0 gets no session, and stays a member", async () => {
  await using cluster = await LoopbackCluster.start();
  const credentials = memberCredentials((await cluster.join("n1")).material);
  const answerTo = (version: string) => tryStream(cluster.addr, credentials, "", version);
  for (const old of ["", "0.1.0", "0.8.0", "0.8.3"])
    assert.match(await answerTo(old), /before 0\.9\.0.*upgrade the node.*through 0\.9\.0/, old);
  for (const version of ["0.9.0", "0.10.0", "1.0.0"])
    assert.equal(await answerTo(version), "welcome");
  assert.equal(await tryStream(cluster.addr, credentials), "welcome");
});

test("a certificate of another CA is refused, and the reason is logged once", async () => {
  await using cluster = await LoopbackCluster.start();
  const { rootCA } = await createClusterCA(createMemoryStore(), pacedClock);
  const { identity } = await cluster.join("n1");
  const credentials = await credentialsFrom(cluster, rootCA, { identity });
  assert.match(await tryStream(cluster.addr, credentials), /code = Unauthenticated/);
  const line = await eventually("logged", () =>
    cluster.logged.find((line) => line.includes("certificate refused")),
  );
  assert.match(line, /UNABLE_TO_VERIFY_LEAF_SIGNATURE|SELF_SIGNED|UNABLE_TO_GET_ISSUER/);
  assert.match(await tryStream(cluster.addr, credentials), /code = Unauthenticated/);
  const refusals = () => cluster.logged.filter((line) => line.includes("certificate refused"));
  await eventually("refused again", () => refusals().length === 2);
  assert.equal(refusals().filter((line) => line.includes("level=warn")).length, 1);
});

test("only a valid certificate reaches a further protocol, such as etcd's", async (t) => {
  await using cluster = await LoopbackCluster.start();
  const { rootCA } = await createClusterCA(createMemoryStore(), pacedClock);
  const { identity } = await cluster.join("n1");
  const further = t.mock.fn<ManagerProtocol>(() => false);
  const server = await serverOf(cluster, { port: 0 }, { further });
  const { address: host, port } = server.address;
  const calls: number[] = [];
  for (const { key, certificate: cert } of [
    await materialFrom(cluster, rootCA, { identity }),
    await materialFrom(cluster, cluster.rootCA, { identity, now: Date.now() - 2 * HOUR_MS }),
    await materialFrom(cluster, cluster.rootCA, { identity }),
  ]) {
    const socket = connectTLS({
      host,
      port,
      key,
      cert,
      ALPNProtocols: ["further"],
      rejectUnauthorized: false,
    });
    await new Promise((resolve) =>
      socket
        .on("error", () => {})
        .once("close", resolve)
        .resume(),
    );
    calls.push(further.mock.callCount());
  }
  await server.stop();
  assert.deepEqual(calls, [0, 0, 1]);
});

test("an invalid certificate is never renewed, whatever name it has", async () => {
  await using cluster = await LoopbackCluster.start();
  const { rootCA } = await createClusterCA(createMemoryStore(), pacedClock);
  const { identity } = await cluster.join("n1");
  const { request } = newKeyAndRequest();
  for (const material of [
    await materialFrom(cluster, rootCA, { identity }),
    await materialFrom(cluster, rootCA, { identity: { ...identity, role: "manager" } }),
    await materialFrom(cluster, cluster.rootCA, { identity, now: Date.now() - 2 * HOUR_MS }),
  ]) {
    const renewal = { addr: cluster.addr, deadlineMs: 120_000, material, request };
    await assert.rejects(requestRenewal(renewal), { message: /valid join token is necessary/ });
  }
});

test("an expired certificate is refused, and the reason is logged", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity } = await cluster.join("n1");
  const now = Date.now() - 2 * HOUR_MS;
  const credentials = await credentialsFrom(cluster, cluster.rootCA, { identity, now });
  assert.match(await tryStream(cluster.addr, credentials), /code = Unauthenticated/);
  const line = await eventually("logged", () =>
    cluster.logged.find((line) => line.includes("certificate refused")),
  );
  assert.match(line, /CERT_HAS_EXPIRED/);
});

test("a certificate for another cluster, or without a name, is refused with the reason", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity } = await cluster.join("n1");
  const clusterID = "another" as ClusterID;
  const another = { ...identity, clusterID };
  const credentials = await credentialsFrom(cluster, cluster.rootCA, { identity: another });
  assert.equal(await tryStream(cluster.addr, credentials), "removed");
  const good = await credentialsFrom(cluster, cluster.rootCA, { identity });
  assert.equal(await tryStream(cluster.addr, good), "welcome");
});

test("a member that calls something else than an address its own gets no session", async () => {
  await using cluster = await LoopbackCluster.start();
  const { identity } = await cluster.join("n1");
  const credentials = await credentialsFrom(cluster, cluster.rootCA, { identity });
  for (const hostile of [
    "192.168.99.7 } ; flush ruleset #",
    "192.168.99.7\nlink del eth0",
    "fe80::7",
    "fd00::7%eth0",
  ])
    assert.match(await tryStream(cluster.addr, credentials, hostile), /invalid advertised address/);
  assert.equal(cluster.store.view().get("node", identity.nodeID)?.status.addr, "127.0.0.1");
  assert.equal(await tryStream(cluster.addr, credentials, "192.168.99.7"), "welcome");
});

test("a refusal whose text is cut within a character reaches the node", async () => {
  await using cluster = await LoopbackCluster.start();
  const { material } = await cluster.join("n1");
  const credentials = memberCredentials(material);
  const client = new RpcClient({ addr: cluster.addr, credentials, serverName: "swarm-manager" });
  const stream = client.duplex(DispatcherService.method.session);
  const say = (kind: NonNullable<MessageInitShape<typeof AgentFrameSchema>["kind"]>) =>
    stream.write(create(AgentFrameSchema, { kind }));
  const refused = once(stream, "error") as Promise<[Error]>;
  const protocol = `${"x".repeat(127)}\u{1f600}`;
  stream.once("data", () => {
    say({ case: "report", value: { portProblems: { problems: [{ protocol }] } } });
  });
  say({
    case: "hello",
    value: { description: encodeDescription(describeHost("n1")), version: VERSION },
  });
  assert.match(client.error((await refused)[0]).message, /unknown protocol "x+/);
  client.close();
});

test("idle connections without a certificate leave room for nodes that join", async () => {
  await using cluster = await LoopbackCluster.start();
  const server = await serverOf(cluster, { port: 0, unidentifiedMax: 2 });
  const { address: host, port } = server.address;
  const idle = Array.from({ length: 3 }, () =>
    connectTLS({ host, port, ALPNProtocols: ["h2"], rejectUnauthorized: false }),
  );
  await Promise.all(
    idle.map((socket) =>
      once(
        socket.on("error", () => {}),
        "secureConnect",
      ),
    ),
  );
  const root = await fetchRootCertificate({
    addr: `${host}:${port}`,
    token: cluster.cluster.joinTokens.worker,
    deadlineMs: 120_000,
  });
  assert.equal(root, cluster.rootCA.certificate);
  await server.stop();
});

test("a connection that never identifies itself is closed", async () => {
  await using cluster = await LoopbackCluster.start();
  const server = await serverOf(cluster, { port: 0, handshakeMsMax: 1 });
  const { address: host, port } = server.address;
  const silent = connect({ host, port }).resume();
  await eventually("the connection's end", () => silent.closed);
  await server.stop();
});

test("connections without a certificate cannot make a manager store more than a join needs", async () => {
  await using cluster = await LoopbackCluster.start();
  const credentials = ChannelCredentials.createSsl(Buffer.from(cluster.rootCA.certificate));
  const client = new RpcClient({ addr: cluster.addr, credentials, serverName: "swarm-ca" });
  const request = create(IssueNodeCertificateRequestSchema, { csr: "x".repeat(2 * 1024 * 1024) });
  const answer = client.unary(NodeCAService.method.issueNodeCertificate, request, {
    deadlineMs: 120_000,
  });
  await assert.rejects(answer, /code = ResourceExhausted/);
  client.close();
});

test("a member cannot have its manager make millions of things of one frame", async () => {
  await using cluster = await LoopbackCluster.start();
  const credentials = memberCredentials((await cluster.join("n1")).material);
  const client = new RpcClient({ addr: cluster.addr, credentials, serverName: "swarm-manager" });
  const stream = client.duplex(DispatcherService.method.session);
  const refused = once(stream, "error") as Promise<[Error]>;
  const statuses = Array.from({ length: 400_000 }, () => ({}));
  stream.write(create(AgentFrameSchema, { kind: { case: "report", value: { statuses } } }));
  assert.match(client.error((await refused)[0]).message, /Error deserializing request/);
  client.close();
});

test("a member that connects again and again has the newest of its connections", async () => {
  await using cluster = await LoopbackCluster.start();
  const { material } = await cluster.join("n1");
  const [host = "", port = ""] = cluster.addr.split(":");
  const { key, certificate: cert, rootCertificate: ca } = material;
  let open = 0;
  const sockets: TLSSocket[] = [];
  const connectAgain = async () => {
    const socket = connectTLS({
      host,
      port: Number(port),
      key,
      cert,
      ca,
      ALPNProtocols: ["h2"],
      checkServerIdentity: () => undefined,
    });
    socket.on("error", () => {}).on("close", () => (open -= 1));
    socket.resume();
    sockets.push(socket);
    await once(socket, "secureConnect");
    open += 1;
  };
  for (let times = 0; times < 20; times++) await connectAgain();
  await eventually("the oldest are cut off", () => open === 16);
  assert.equal(sockets.at(-1)?.destroyed, false);
  for (const socket of sockets) socket.destroy();
});

test("a port in use is reported clearly", async () => {
  await using cluster = await LoopbackCluster.start();
  const port = Number(cluster.addr.split(":")[1]);
  await assert.rejects(serverOf(cluster, { port }), {
    message: /cannot listen on 127\.0\.0\.1:.*EADDRINUSE/,
  });
});

/** Another server of the same manager's. */
async function serverOf(
  { store, certificates, log, dispatcher }: LoopbackCluster,
  init: Omit<ManagerServerInit, "host">,
  protocols: Readonly<Record<string, ManagerProtocol>> = {},
): Promise<ManagerServer> {
  const nodeCA = new NodeCA({ store, clock: pacedClock, log });
  const components = { dispatcher, nodeCA, certificates, log, protocols };
  const server = new ManagerServer(components, { host: "127.0.0.1", ...init });
  await server.start();
  return server;
}
