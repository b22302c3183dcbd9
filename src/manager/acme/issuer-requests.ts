/**
 * The HTTP requests of acme-client. The library has one HTTP client for the process, which repeats failed requests and
 * sleeps through Retry-After. These interceptors replace that, because Weft stores its pauses.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import type { Agent } from "node:https";
import acme from "acme-client";
import { assert } from "../../base/assert.ts";
import { listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { messageOf } from "../../base/errors.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import { VERSION } from "../../base/version.ts";
import { IssuerError } from "./issuer.ts";

/** A slower or larger answer counts as none. */
const REQUEST_MS_MAX = 30_000;
const ANSWER_BYTES_MAX = 1024 * 1024;
/** The issuer's texts are cut here. */
const DETAIL_LENGTH_MAX = 600;
/** The library repeats such a request at once, with the nonce of the answer (RFC 8555 §6.5). */
const BAD_NONCE = "urn:ietf:params:acme:error:badNonce";
const ALREADY_REVOKED = "urn:ietf:params:acme:error:alreadyRevoked";
const RATE_LIMITED = "urn:ietf:params:acme:error:rateLimited";
/** OpenSSL's codes for an unknown root. */
const UNTRUSTED = /UNABLE_TO_|SELF_SIGNED/;

export interface Exchange {
  readonly agent: Agent;
  readonly signal: AbortSignal;
  /** From the last answer. */
  retryAfterMs?: number | undefined;
}

const exchanges = new AsyncLocalStorage<Exchange>();

/** Runs calls of the library. Rejects with IssuerError, or with the signal's reason. */
export async function exchanging<T>(exchange: Exchange, calls: () => Promise<T>): Promise<T> {
  try {
    return await exchanges.run(exchange, calls);
  } catch (error) {
    exchange.signal.throwIfAborted();
    if (error instanceof IssuerError) throw error;
    const { isAxiosError, code = "" } = error as { isAxiosError?: true; code?: string };
    if (code === "ERR_CANCELED")
      throw new IssuerError("unreachable", `no answer within ${REQUEST_MS_MAX / 1_000} s`);
    const text = plainLine(messageOf(error) || code, DETAIL_LENGTH_MAX);
    if (isAxiosError === undefined) throw new IssuerError("refused", text);
    if (!UNTRUSTED.test(code)) throw new IssuerError("unreachable", text);
    // Node.js appends advice about a flag of its own.
    const [cause] = text.split(";");
    throw new IssuerError("unreachable", `${cause} (--ca names its root)`);
  }
}

/** The text of a problem document (RFC 8555 §6.7). */
export function detailOf(problem: unknown): string | undefined {
  const documents = [problem, ...listOf(recordOf(problem)["subproblems"])];
  const details = documents.flatMap((each) => stringOf(recordOf(each)["detail"]) ?? []);
  return details.length === 0 ? undefined : plainLine(details.join(": "), DETAIL_LENGTH_MAX);
}

/** Seconds or a date (RFC 9110 §10.2.3). A date counts from the issuer's own time. */
export function retryAfterIn(headers: Readonly<Record<string, unknown>>): number | undefined {
  const value = stringOf(headers["retry-after"]) ?? "";
  const sentMs = Date.parse(stringOf(headers["date"]) ?? "") || Date.now();
  const ms = /^\d+$/.test(value) ? Number(value) * 1_000 : Date.parse(value) - sentMs;
  return ms > 0 ? ms : undefined;
}

function current(): Exchange {
  const exchange = exchanges.getStore();
  assert(exchange !== undefined, "acme-client is called outside of an exchange");
  return exchange;
}

const { request, response } = acme.axios.interceptors;
request.clear();
response.clear();

request.use((config) => {
  const { agent, signal } = current();
  if (config.url?.startsWith("https://") !== true)
    throw new IssuerError("refused", "it names a URL without HTTPS");
  config.headers.set("User-Agent", `weft/${VERSION} acme-client`);
  return Object.assign(config, {
    httpsAgent: agent,
    signal: AbortSignal.any([signal, AbortSignal.timeout(REQUEST_MS_MAX)]),
    maxContentLength: ANSWER_BYTES_MAX,
    maxRedirects: 0,
  });
});

response.use((answer) => {
  const { status, headers, data } = answer as typeof answer & { readonly data: unknown };
  const retryAfterMs = retryAfterIn(headers);
  current().retryAfterMs = retryAfterMs;
  const { type } = recordOf(data);
  if (status < 300 || type === BAD_NONCE) return answer;
  if (type === ALREADY_REVOKED) return { ...answer, status: 200 };
  const isLimit = status === 429 || type === RATE_LIMITED;
  const kind = isLimit ? "limit" : status >= 500 ? "unreachable" : "refused";
  throw new IssuerError(kind, detailOf(data) ?? `HTTP status ${status}`, retryAfterMs);
});
