/** TCP is only ever TLS with a client's certificate, as dockerd's --tlsverify. */
import "reflect-metadata";
import assert from "node:assert/strict";
import { webcrypto } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:http2";
import { request } from "node:https";
import { createServer as createNetServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  SubjectAlternativeNameExtension,
  X509Certificate,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { createLogger } from "../../../base/logger.ts";
import { withPort } from "../../../base/net/host-port.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { freeAddress } from "../../../base/testing/free-address.ts";
import { acceptedOffers } from "../../../base/testing/tls-scan.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { ApiServer } from "./server.ts";

const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

const address = await freeAddress();

interface Identity {
  readonly certificate: X509Certificate;
  readonly keys: webcrypto.CryptoKeyPair;
  readonly cert: string;
  readonly key: string;
}

async function makeIdentity(name: string, issuer?: Identity): Promise<Identity> {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const now = Date.now();
  const certificate = await X509CertificateGenerator.create({
    serialNumber: "01",
    subject: `CN=${name}`,
    issuer: issuer?.certificate.subject ?? `CN=${name}`,
    notBefore: new Date(now - 60_000),
    notAfter: new Date(now + 3_600_000),
    publicKey: keys.publicKey,
    signingKey: (issuer?.keys ?? keys).privateKey,
    signingAlgorithm: ALGORITHM,
    extensions:
      issuer === undefined
        ? [new BasicConstraintsExtension(true, undefined, true)]
        : [
            new ExtendedKeyUsageExtension([
              ExtendedKeyUsage.serverAuth,
              ExtendedKeyUsage.clientAuth,
            ]),
            new SubjectAlternativeNameExtension([{ type: "ip", value: address.host }]),
          ],
  });
  const pkcs8 = Buffer.from(await webcrypto.subtle.exportKey("pkcs8", keys.privateKey));
  const key = `-----BEGIN PRIVATE KEY-----\n${pkcs8.toString("base64")}\n-----END PRIVATE KEY-----\n`;
  return { certificate, keys, cert: certificate.toString("pem"), key };
}

const clock = new FakeClock();
const logged: string[] = [];
let directory: string;
let server: ApiServer;
let ca: Identity;

before(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-api-"));
  ca = await makeIdentity("ca");
  const own = await makeIdentity("server", ca);
  const backend = new FakeBackend();
  await backend.populate();
  server = new ApiServer({
    hosts: [`tcp://${withPort(address.host, address.port)}`],
    tls: { ca: ca.cert, cert: own.cert, key: own.key },
    dockerHost: `unix://${directory}/engine.sock`,
    backend,
    clock,
    log: createLogger({ write: (line) => void logged.push(line) }),
    version: "0.0.0",
  });
  await server.start();
});
after(async () => {
  await server.stop();
  rmSync(directory, { recursive: true });
});

function ask(client: Partial<Identity>, path = "/services"): Promise<number> {
  const { cert, key } = client;
  return new Promise((resolve, reject) => {
    const outgoing = request(
      { ...address, path, ca: ca.cert, cert, key, agent: false },
      (answer) => {
        answer.resume();
        resolve(answer.statusCode ?? 0);
      },
    );
    outgoing.on("error", reject);
    outgoing.end();
  });
}

test("a client with a certificate of the CA is answered, even without the Engine", async () => {
  assert.equal(await ask(await makeIdentity("client", ca)), 200);
});

test("the API accepts TLS 1.2 and 1.3, and no CBC cipher", async () => {
  const { cert, key } = await makeIdentity("client", ca);
  assert.deepEqual(await acceptedOffers({ ...address, cert, key }), [
    "TLS 1.2 with AEAD",
    "TLS 1.3",
  ]);
});

test("a client without a certificate is refused", async () => {
  await assert.rejects(ask({}), /certificate required|ECONNRESET|EPIPE|socket hang up/);
});

test("of clients that connect at the same time, only those with a certificate are answered", async () => {
  const client = await makeIdentity("client", ca);
  const asked = Array.from({ length: 20 }, (_, at) => ask(at % 2 === 0 ? client : {}));
  const answers = await Promise.allSettled(asked);
  assert.deepEqual(
    answers.map(({ status }) => status),
    asked.map((_, at) => (at % 2 === 0 ? "fulfilled" : "rejected")),
  );
});

test("a client with another CA's certificate is refused", async () => {
  const stranger = await makeIdentity("client", await makeIdentity("ca"));
  await assert.rejects(ask(stranger), /unknown ca|alert|ECONNRESET|EPIPE|socket hang up/);
});

/** Resolves with the status, or with undefined if the connection ends without one. */
function askByHttp2({ cert, key }: Partial<Identity>): Promise<number | undefined> {
  const session = connect(`https://${withPort(address.host, address.port)}`, {
    ca: ca.cert,
    cert,
    key,
  });
  const stream = session
    .on("error", () => {})
    .request({ ":method": "DELETE", ":path": "/services/no" });
  let status: number | undefined;
  stream.on("error", () => {}).on("response", (headers) => (status = headers[":status"]));
  return new Promise((resolve) => {
    stream.resume().once("close", () => {
      session.destroy();
      resolve(status);
    });
  });
}

test("HTTP/2 needs a certificate of the CA too, and the log of changes names it", async () => {
  assert.equal(await askByHttp2({}), undefined);
  assert.equal(await askByHttp2(await makeIdentity("eve", await makeIdentity("ca"))), undefined);
  assert.equal(await askByHttp2(await makeIdentity("alice", ca)), 404);
  assert.match(logged.join(""), /client="alice at 127.* request="DELETE \/services\/no"/);
});

test("a client that offers both protocols gets the one that can upgrade", async () => {
  const { cert, key } = await makeIdentity("client", ca);
  const socket = connectTls({
    ...address,
    ca: ca.cert,
    cert,
    key,
    ALPNProtocols: ["h2", "http/1.1"],
  });
  await once(socket, "secureConnect");
  assert.equal(socket.alpnProtocol, "http/1.1");
  socket.destroy();
});

test("an answer of the Engine at the time limit does not end the daemon", async () => {
  const late = createNetServer().listen(`${directory}/engine.sock`);
  const answer = ask(await makeIdentity("client", ca), "/_ping");
  const [engine] = (await once(late, "connection")) as [Socket];
  engine.on("error", () => {});
  await once(engine, "data");
  // As a timer's end: before the next answers are read.
  await turn();
  engine.write("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nOK");
  clock.advance(1_000);
  try {
    assert.equal(await answer, 200, "a member answers a ping without its Engine too");
  } finally {
    late.close();
  }
});
