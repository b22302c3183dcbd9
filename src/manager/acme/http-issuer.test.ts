/** The answers of an issuer that pebble does not give. test/netns/slow/acme-issuer.test.ts has whole orders. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { createServer as createPlainServer, type ServerResponse } from "node:http";
import { createServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { after, test } from "node:test";
import { newKey } from "./account.ts";
import { FailedOrderError } from "./issuer.ts";
import { openIssuer } from "./open-issuer.ts";
import { TestAuthority } from "./testing/test-authority.ts";

process.env["no_proxy"] = "*";
const authority = await TestAuthority.create();
const { key, chain } = await authority.issue({
  hosts: ["127.0.0.1", "localhost"],
  notBeforeMs: Date.now() - 1e6,
});
const { signal } = new AbortController();

let onOrder: (response: ServerResponse) => void;
let orders = 0;
/** Further answers, by path. */
const answers = new Map<string | undefined, (response: ServerResponse) => unknown>();
const server = createServer({ key, cert: chain }, ({ url, headers }, response) => {
  const own = `https://${headers.host}`;
  response.setHeader("Replay-Nonce", "nonce");
  const urls = { newNonce: `${own}/nonce`, newAccount: `${own}/account` };
  if (answers.has(url)) response.end(JSON.stringify(answers.get(url)?.(response)));
  else if (url === "/order") {
    orders += 1;
    onOrder(response);
  } else if (url === "/account") response.writeHead(201, { Location: `${own}/1` }).end("{}");
  else if (url === "/page") response.end("<html>");
  else if (url === "/plain")
    response.end(JSON.stringify({ ...urls, newNonce: "http://127.0.0.1:1" }));
  else
    response.end(JSON.stringify({ ...urls, newOrder: `${own}/order`, renewalInfo: `${own}/info` }));
}).listen(0, "127.0.0.1");
await once(server, "listening");
const { port } = server.address() as AddressInfo;
const base = `https://127.0.0.1:${port}`;
after(() => server.close().closeAllConnections());

const account = { email: "me@example.com", directory: `${base}/dir`, key: newKey() };
const trusting = { ...account, roots: authority.root };
const issuer = await openIssuer(trusting);
await issuer.register(signal);

function refusedWith(status: number, headers: Record<string, string>, body: unknown) {
  orders = 0;
  onOrder = (response) => response.writeHead(status, headers).end(JSON.stringify(body));
  return issuer.newOrder("shop.example.com", signal);
}

test("a rate limit is reported with its Retry-After, and is not repeated", async () => {
  const problem = { type: "urn:ietf:params:acme:error:rateLimited", detail: "too\u001b many" };
  await assert.rejects(refusedWith(429, { "Retry-After": "7200" }, problem), {
    kind: "limit",
    message: "too  many",
    retryAfterMs: 7_200_000,
  });
  assert.equal(orders, 1);
});

test("a date in Retry-After counts from the issuer's own time", async () => {
  const headers = {
    Date: "Mon, 01 Jan 2001 10:00:00 GMT",
    "Retry-After": "Mon, 01 Jan 2001 10:05:00 GMT",
  };
  await assert.rejects(refusedWith(503, headers, "down"), {
    kind: "unreachable",
    message: "HTTP status 503",
    retryAfterMs: 300_000,
  });
});

test("a refusal has the texts of its subproblems", async () => {
  const problem = { detail: "rejected", subproblems: [{ detail: "no public suffix" }] };
  await assert.rejects(refusedWith(400, { "Retry-After": "soon" }, problem), {
    kind: "refused",
    message: "rejected: no public suffix",
    retryAfterMs: undefined,
  });
});

test("an endless answer is given up", async () => {
  await assert.rejects(refusedWith(201, {}, "x".repeat(2_000_000)), { kind: "unreachable" });
});

test("the signal ends a request that gets no answer", async () => {
  const abort = new AbortController();
  onOrder = () => abort.abort(new Error("no leader"));
  await assert.rejects(issuer.newOrder("shop.example.com", abort.signal), /no leader/);
});

test("an issuer with an unknown root is not trusted", async () => {
  await assert.rejects((await openIssuer(account)).register(signal), /--ca names its root/);
});

test("a root that the host trusts needs no --ca, and no restart", async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-roots-"));
  const SSL_CERT_FILE = join(directory.path, "roots.pem");
  writeFileSync(SSL_CERT_FILE, `# A comment, as in RHEL's file\n${authority.root}`);
  t.mock.property(process, "env", { ...process.env, SSL_CERT_FILE });
  await assert.doesNotReject((await openIssuer(account)).register(signal));
});

test("HTTPS_PROXY gets a tunnel, and never a request in plain text", async (t) => {
  const seen = new Set<string>();
  const proxy = createPlainServer(({ method, url }, response) => {
    seen.add(`${method} ${url}`);
    response.writeHead(502).end();
  });
  proxy.on("connect", ({ url }, client) => {
    seen.add(`CONNECT ${url}`);
    client.write("HTTP/1.1 200 OK\r\n\r\n");
    const onward = connect(port, "127.0.0.1");
    pipeline(client, onward, client, () => {});
    t.after(() => client.destroy());
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => void proxy.close());
  const HTTPS_PROXY = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  t.mock.property(process, "env", { HTTPS_PROXY });
  const host = `localhost:${port}`;
  const directory = `https://${host}/dir`;
  await (await openIssuer({ ...trusting, directory })).register(signal);
  await assert.rejects((await openIssuer({ ...account, directory })).register(signal), /--ca/);
  assert.deepEqual([...seen], [`CONNECT ${host}`]);
});

test("a URL that is no directory, or names plain HTTP, is refused", async () => {
  for (const [path, message] of [
    ["page", /no ACME directory/],
    ["plain", /without HTTPS/],
  ] as const) {
    const wrong = await openIssuer({ ...trusting, directory: `${base}/${path}` });
    await assert.rejects(wrong.register(signal), { kind: "refused", message });
  }
});

test("renewal information is asked for by the issuer's key and the signed serial number", async () => {
  answers.set("/info/-_8.AIdlQyE", (response) => {
    response.setHeader("Retry-After", "600");
    return { suggestedWindow: { start: "1970-01-01T00:00:01Z", end: "1970-01-01T01:00:02+01:00" } };
  });
  assert.deepEqual(await issuer.renewalWindow(chain + key, signal), {
    startMs: 1_000,
    endMs: 2_000,
    retryAfterMs: 600_000,
  });
});

test("an order that cannot replace a certificate is placed as a new one", async () => {
  orders = 0;
  onOrder = (response) =>
    response.writeHead(orders === 1 ? 409 : 201, { Location: "new" }).end("{}");
  assert.equal(await issuer.newOrder("shop.example.com", signal, chain + key), "new");
});

test("a challenge is started once, and its end does not fail the next leader's start", async () => {
  let starts = 0;
  const challenges = [{ type: "http-01", status: "pending", url: `${base}/challenge` }];
  answers.set("/open", () => ({
    status: starts < 2 ? "pending" : "ready",
    authorizations: [`${base}/authorization`],
  }));
  answers.set("/authorization", () => ({ status: "pending", challenges }));
  answers.set("/challenge", (response) => (response.statusCode = ++starts === 1 ? 200 : 400));
  const order = { url: `${base}/open`, key, thumbprint: "" };
  for (let polls = 0; polls < 2; polls++) await issuer.advance("a.test", order, signal);
  assert.equal(starts, 1);
  const next = await openIssuer(trusting);
  await next.register(signal);
  assert.deepEqual(await next.advance("a.test", order, signal), { kind: "waiting" });
});

test("a failed challenge ends a pending order, unless the issuer tries again", async () => {
  const error = { detail: "no answer" };
  const failed = "failed: no answer";
  for (const [status, challenge, expected] of [
    ["pending", { status: "invalid", error }, [failed, failed]],
    ["invalid", { status: "invalid", error }, [failed, failed]],
    // The error may be from an earlier order with the same authorization.
    ["pending", { status: "pending", error }, ["waits", failed]],
    ["pending", { status: "processing", error }, ["no answer", "no answer"]],
    ["valid", { status: "valid", error }, ["waits", "waits"]],
    ["pending", { status: "invalid" }, ["failed: the challenge has failed"]],
    ["expired", { status: "pending" }, ["failed: the challenge has failed"]],
  ] as const) {
    const path = `/${status}-${challenge.status}`;
    const challenges = [{ type: "http-01", url: `${base}/start`, ...challenge }];
    answers.set(path, () => ({ status: "pending", authorizations: [`${base}/authorization`] }));
    answers.set("/authorization", () => ({ status, challenges }));
    answers.set("/start", () => ({}));
    for (const outcome of expected) {
      const seen = await issuer
        .advance("a.test", { url: base + path, key, thumbprint: "" }, signal)
        .then(
          (step) => step.kind === "waiting" && (step.problem ?? "waits"),
          (thrown: unknown) => thrown instanceof FailedOrderError && `failed: ${thrown.message}`,
        );
      assert.equal(seen, outcome, path);
    }
  }
});

test("an invalid order names its failed challenge, even if the error is empty like ZeroSSL's", async () => {
  const challenges = [{ type: "http-01", status: "invalid", error: {} }];
  answers.set("/empty", () => ({ status: "invalid", authorizations: [`${base}/authorization`] }));
  answers.set("/authorization", () => ({ status: "invalid", challenges }));
  const step = issuer.advance("a.test", { url: `${base}/empty`, key, thumbprint: "" }, signal);
  await assert.rejects(step, { kind: "challenge", message: "the challenge has failed" });
});

test("an order's hint for polling counts, although its authorization has none", async () => {
  const challenges = [{ type: "http-01", status: "processing" }];
  answers.set("/authorization", () => ({ status: "pending", challenges }));
  answers.set("/hint", (response) => {
    response.setHeader("Retry-After", "10");
    return { status: "pending", authorizations: [`${base}/authorization`] };
  });
  const step = await issuer.advance("a.test", { url: `${base}/hint`, key, thumbprint: "" }, signal);
  assert.deepEqual(step, { kind: "waiting", retryAfterMs: 10_000 });
});

test("an unusable answer leaves the order open, and the status invalid ends it", async () => {
  const order = { url: `${base}/late`, key, thumbprint: "" };
  for (const [statusCode, body, hasFailed] of [
    [404, {}, false],
    [200, {}, false],
    [200, { status: "valid", certificate: `${base}/page` }, false],
    [200, { status: "invalid" }, true],
  ] as const) {
    answers.set("/late", (response) => {
      response.statusCode = statusCode;
      return body;
    });
    await assert.rejects(
      issuer.advance("a.test", order, signal),
      (error) => error instanceof FailedOrderError === hasFailed,
    );
  }
});
