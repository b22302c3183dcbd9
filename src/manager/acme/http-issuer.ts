/** A real issuer, through the library acme-client. */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { Agent } from "node:https";
import { createSecureContext } from "node:tls";
import acme from "acme-client";
import * as v from "valibot";
import { defined, present } from "../../base/data/defined.ts";
import { hostRoots } from "../../base/net/host-roots.ts";
import { loadX509 } from "../../shared/certificates/load-x509.ts";
import { certificatesIn } from "../../shared/certificates/pem.ts";
import type { DNSChallenge } from "../store/queries/order-conditions.ts";
import type { OpenOrder } from "../store/records/acme-records.ts";
import {
  FailedOrderError,
  type Issuer,
  type IssuerAccount,
  IssuerError,
  isRefusal,
  type OrderStep,
  type RenewalWindow,
} from "./issuer.ts";
import { detailOf, type Exchange, exchanging } from "./issuer-requests.ts";
import { runLego } from "./lego.ts";

/** RFC 5280 §5.3.1 */
const KEY_COMPROMISE = 1;
/** ZeroSSL gives no reason for a failed challenge. */
const NO_REASON = "the challenge has failed";

const directorySchema = v.object({
  newAccount: v.string(),
  renewalInfo: v.nullish(v.string()),
  meta: v.nullish(v.object({ externalAccountRequired: v.nullish(v.boolean()) })),
});
const time = v.pipe(v.string(), v.transform(Date.parse), v.finite());
const renewalSchema = v.object({ suggestedWindow: v.object({ start: time, end: time }) });

type Challenge = acme.Authorization["challenges"][number];

/** With the parts that the library's types leave out. */
interface Client extends acme.Client {
  readonly http: { getDirectory(): Promise<unknown> };
  readonly api: {
    apiResourceRequest(
      name: string,
      payload: object,
      statuses: number[],
      options: object,
    ): Promise<unknown>;
  };
}

export class HttpIssuer implements Issuer {
  readonly #account: IssuerAccount;
  readonly #agent: Agent;
  readonly #client: Client;
  /** The URLs of pending orders whose challenge has been started. That happens once (RFC 8555 §7.5.1). */
  readonly #started = new Set<string>();

  constructor(account: IssuerAccount) {
    const { directory, roots, key, bindingID: kid = "", bindingKey: hmacKey = "" } = account;
    this.#account = account;
    this.#agent = new Agent({ secureContext: createSecureContext({ ca: roots ?? hostRoots() }) });
    this.#client = new acme.Client({
      directoryUrl: directory,
      accountKey: key,
      externalAccountBinding: { kid, hmacKey },
    }) as Client;
  }

  register(signal: AbortSignal): Promise<string | undefined> {
    return exchanging({ agent: this.#agent, signal }, async () => {
      const { email, bindingID, bindingKey } = this.#account;
      const { meta } = await this.#directory();
      const isBound = bindingID !== undefined && bindingKey === undefined;
      const request = { termsOfServiceAgreed: true, contact: [`mailto:${email}`] };
      try {
        await this.#client.createAccount({
          ...request,
          ...present({ onlyReturnExisting: isBound }),
        });
      } catch (error) {
        if (!isRefusal(error) || !meta?.externalAccountRequired || bindingID !== undefined)
          throw error;
        const fix = "add --eab-kid and --eab-hmac-key";
        throw new IssuerError("refused", `it demands an external account binding: ${fix}`);
      }
      return (await this.#client.getTermsOfServiceUrl()) || undefined;
    });
  }

  newOrder(host: string, signal: AbortSignal, replaced?: string): Promise<string> {
    return exchanging({ agent: this.#agent, signal }, async () => {
      const request = { identifiers: [{ type: "dns", value: host }] };
      const replaces =
        replaced && (await this.#directory()).renewalInfo && (await renewalID(replaced));
      try {
        if (replaces)
          return (await this.#client.createOrder({ ...request, replaces } as typeof request)).url;
      } catch (error) {
        // The certificate may be another account's, or an earlier order has named it (RFC 9773 §5).
        if (!isRefusal(error)) throw error;
      }
      return (await this.#client.createOrder(request)).url;
    });
  }

  advance(host: string, { url, key }: OpenOrder, signal: AbortSignal): Promise<OrderStep> {
    const exchange: Exchange = { agent: this.#agent, signal };
    return exchanging(exchange, async () => {
      const client = this.#client;
      const order = await client.getOrder({ url } as acme.Order);
      if (order.status !== "pending") this.#started.delete(url);
      if (order.status === "valid") return { kind: "issued", chain: await this.#download(order) };
      if (order.status === "invalid") throw await this.#failureOf(order);
      const orderHintMs = exchange.retryAfterMs;
      let problem: string | undefined;
      if (order.status === "pending") problem = await this.#authorize(order);
      else if (order.status === "ready") {
        const [, request] = await acme.crypto.createCsr({ altNames: [host] }, key);
        await client.finalizeOrder(order, request);
      } else if (order.status !== "processing")
        throw new IssuerError("refused", "its answer is no order");
      const { retryAfterMs = orderHintMs } = exchange;
      return { kind: "waiting", ...defined({ retryAfterMs, problem }) };
    });
  }

  async orderByDNS(
    host: string,
    key: string,
    dns: DNSChallenge,
    signal: AbortSignal,
  ): Promise<string> {
    const [, request] = await acme.crypto.createCsr({ altNames: [host] }, key);
    return await runLego({ account: this.#account, request: request.toString(), dns, signal });
  }

  renewalWindow(pem: string, signal: AbortSignal): Promise<RenewalWindow | undefined> {
    const exchange: Exchange = { agent: this.#agent, signal };
    return exchanging(exchange, async () => {
      const { renewalInfo } = await this.#directory();
      const id = renewalInfo && (await renewalID(pem));
      if (!id) return undefined;
      const url = `${renewalInfo.replace(/\/$/, "")}/${id}`;
      const { data } = await acme.axios.get<unknown>(url, { validateStatus: null });
      const { start: startMs, end: endMs } = v.parse(renewalSchema, data).suggestedWindow;
      return startMs < endMs ? { startMs, endMs, retryAfterMs: exchange.retryAfterMs } : undefined;
    });
  }

  /** The certificate's own key signs the request, so it works after a change of the account (RFC 8555 §7.6). */
  revoke(pem: string, signal: AbortSignal): Promise<void> {
    return exchanging({ agent: this.#agent, signal }, async () => {
      const accountKey = createPrivateKey(pem).export({ type: "pkcs8", format: "pem" });
      const { api } = new acme.Client({
        directoryUrl: this.#account.directory,
        accountKey,
      }) as Client;
      const certificate = new X509Certificate(pem).raw.toString("base64url");
      const request = { certificate, reason: KEY_COMPROMISE };
      await api.apiResourceRequest("revokeCert", request, [200], { includeJwsKid: false });
    });
  }

  /** The library keeps it for a day. */
  async #directory(): Promise<v.InferOutput<typeof directorySchema>> {
    const { success, output } = v.safeParse(
      directorySchema,
      await this.#client.http.getDirectory(),
    );
    if (!success) throw new IssuerError("refused", "this URL is no ACME directory");
    return output;
  }

  async #download(order: acme.Order): Promise<string> {
    const chain = await this.#client.getCertificate(order);
    if (certificatesIn(chain).length > 0) return chain;
    throw new IssuerError("refused", "its answer is no certificate");
  }

  /**
   * Starts the challenge, and watches it, because step-ca leaves an order pending after a failed one. Resolves with the
   * last error of a challenge that the issuer repeats by itself (RFC 8555 §8.2).
   */
  async #authorize(order: acme.Order): Promise<string | undefined> {
    const authorizations = await this.#client.getAuthorizations(order);
    const open = authorizations.find(({ status }) => status !== "valid");
    if (open === undefined) return undefined;
    const challenge = open.challenges.find(({ type }) => type === "http-01");
    if (challenge === undefined)
      throw new FailedOrderError("refused", "it offers no challenge of the type http-01");
    const problem = detailOf(challenge.error);
    if (open.status === "pending" && challenge.status !== "invalid") {
      if (challenge.status !== "pending") return problem;
      // An error before the start may be that of an earlier order with this authorization.
      if (!this.#started.has(order.url)) {
        await this.#start(order, challenge);
        return undefined;
      }
      if (problem === undefined) return undefined;
    }
    this.#started.delete(order.url);
    throw new FailedOrderError("challenge", problem ?? NO_REASON);
  }

  async #start(order: acme.Order, challenge: Challenge): Promise<void> {
    await this.#client.completeChallenge(challenge).catch(async (error: unknown) => {
      // The previous leader may have started it, and it has just ended.
      if (!isRefusal(error) || (await this.#client.getOrder(order)).status === "pending")
        throw error;
    });
    this.#started.add(order.url);
  }

  /** A failed challenge has the better text. */
  async #failureOf(order: acme.Order): Promise<IssuerError> {
    const challenges = (await this.#client.getAuthorizations(order).catch(() => [])).flatMap(
      (authorization) => authorization.challenges,
    );
    const [detail] = challenges.flatMap(({ error }) => detailOf(error) ?? []);
    if (detail !== undefined) return new FailedOrderError("challenge", detail);
    if (challenges.some(({ status }) => status === "invalid"))
      return new FailedOrderError("challenge", detailOf(order.error) ?? NO_REASON);
    return new FailedOrderError("refused", detailOf(order.error) ?? "the order has expired");
  }
}

/** RFC 9773 §4.1. The serial number is a signed integer. */
async function renewalID(pem: string): Promise<string | undefined> {
  const x509 = await loadX509();
  const { raw, serialNumber } = new X509Certificate(pem);
  const { keyId } =
    new x509.X509Certificate(raw).getExtension(x509.AuthorityKeyIdentifierExtension) ?? {};
  const serial = /^[0-7]/.test(serialNumber) ? serialNumber : `00${serialNumber}`;
  return (
    keyId && [keyId, serial].map((hex) => Buffer.from(hex, "hex").toString("base64url")).join(".")
  );
}
