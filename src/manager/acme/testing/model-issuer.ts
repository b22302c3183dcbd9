/** A model of an ACME issuer, for unit tests and the simulation. It keeps a list of all orders. */
import type { OpenOrder } from "../../store/records/acme-records.ts";
import { thumbprintOf } from "../account.ts";
import {
  type Issuer,
  type IssuerAccount,
  IssuerError,
  type OrderStep,
  type RenewalWindow,
} from "../issuer.ts";
import { DAY_MS, TestAuthority } from "./test-authority.ts";

export interface ModelOrder {
  readonly host: string;
  readonly thumbprint: string;
  readonly atMs: number;
  status: "pending" | "ready" | "valid" | "invalid";
  chain?: string;
}

export class ModelIssuer {
  readonly orders: ModelOrder[] = [];
  readonly revoked: string[] = [];
  window: RenewalWindow | undefined;
  /** While it is set, no order advances, and each poll gets this answer. */
  stall: OrderStep | undefined;
  requests = 0;
  lifeMs = 90 * DAY_MS;
  /** Runs before each request. It may wait, or throw the issuer's refusal. */
  onRequest: (host: string | undefined, signal: AbortSignal) => void | Promise<void> = () => {};
  /** Whether the name answers the challenge with this thumbprint. */
  validates: (host: string, thumbprint: string) => boolean = () => true;
  readonly #now: () => number;
  #authority: TestAuthority | undefined;

  constructor(now: () => number) {
    this.#now = now;
  }

  ordersOf(host: string): readonly ModelOrder[] {
    return this.orders.filter((order) => order.host === host);
  }

  open({ key }: IssuerAccount): Issuer {
    const thumbprint = thumbprintOf(key);
    return {
      register: (signal) => this.#request(undefined, signal).then(() => undefined),
      newOrder: async (host, signal) => {
        await this.#request(host, signal);
        return `${this.orders.push({ host, thumbprint, atMs: this.#now(), status: "pending" }) - 1}`;
      },
      advance: async (host, order, signal) => {
        await this.#request(host, signal);
        return this.stall ?? (await this.#advance(order, thumbprint));
      },
      orderByDNS: async (host, key, _dns, signal) => {
        await this.#request(host, signal);
        this.orders.push({ host, thumbprint, atMs: this.#now(), status: "valid" });
        return await this.#chainOf(host, key);
      },
      renewalWindow: (_pem, signal) => this.#request(undefined, signal).then(() => this.window),
      revoke: async (pem, signal) => {
        await this.#request(undefined, signal);
        this.revoked.push(pem);
      },
    };
  }

  async #chainOf(host: string, key: string): Promise<string> {
    this.#authority ??= await TestAuthority.create();
    const init = { hosts: [host], key, notBeforeMs: this.#now(), lifeMs: this.lifeMs };
    return (await this.#authority.issue(init)).chain;
  }

  async #request(host: string | undefined, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    this.requests += 1;
    await this.onRequest(host, signal);
  }

  async #advance({ url, key }: OpenOrder, thumbprint: string): Promise<OrderStep> {
    const order = this.orders[Number(url)];
    if (order?.thumbprint !== thumbprint) throw new IssuerError("refused", "no such order");
    const { host, status, chain = "" } = order;
    if (status === "valid") return { kind: "issued", chain };
    if (status === "invalid") throw new IssuerError("challenge", `no answer from ${host}`);
    if (status === "pending") {
      order.status = this.validates(host, thumbprint) ? "ready" : "invalid";
    } else {
      order.chain = await this.#chainOf(host, key);
      order.status = "valid";
    }
    return { kind: "waiting" };
  }
}
