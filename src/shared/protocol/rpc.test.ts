import assert from "node:assert/strict";
import { it } from "node:test";
import { ChannelCredentials, status } from "@grpc/grpc-js";
import { processorTime } from "../../base/testing/processor-time.ts";
import { isTrustError, RpcClient } from "./rpc.ts";

const client = new RpcClient({
  addr: "127.0.0.1:2377",
  serverName: "swarm-manager",
  credentials: ChannelCredentials.createInsecure(),
});
const errorOf = (details: string) => client.error({ code: status.UNAVAILABLE, details });

it("a refused connection has Docker's text", () => {
  const details = "No connection established. Last error: Error: connect ECONNREFUSED 127.0.0.1:1";
  assert.match(
    errorOf(details).message,
    /dial tcp 127\.0\.0\.1:2377: connect: connection refused"$/,
  );
  assert.equal(isTrustError(errorOf(details)), false);
});

it("a rejected certificate is an error of trust", () => {
  const details =
    "No connection established. Last error: certificate has expired. Resolution note: none";
  assert.match(errorOf(details).message, /handshake failed: certificate has expired"$/);
  assert.equal(isTrustError(errorOf(details)), true);
});

it("a long error text is read in proportion to its length", () => {
  const repeated = (text: string) => text.repeat(4_000_000 / text.length);
  const usedMs = processorTime();
  errorOf(repeated("Last error:"));
  isTrustError(errorOf(repeated("authentication handshake failed: ")));
  // Trying every occurrence takes minutes.
  assert.ok(usedMs() < 10_000);
});
