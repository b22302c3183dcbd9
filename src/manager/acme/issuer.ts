/** The interface of an ACME issuer (RFC 8555), as one account sees it. */

import type { DNSChallenge } from "../store/queries/order-conditions.ts";
import type { AcmeAccount, Failure, OpenOrder } from "../store/records/acme-records.ts";

/** All calls reject with IssuerError, or with the signal's reason. */
export interface Issuer {
  /** Creates the account, or finds it by its key, and agrees to the terms. Resolves with the terms' URL. */
  register(signal: AbortSignal): Promise<string | undefined>;
  /** Resolves with the order's URL. `replaced`: this issuer's present certificate of the name, as PEM. */
  newOrder(host: string, signal: AbortSignal, replaced?: string): Promise<string>;
  /** Takes the order one step further: starts the challenge, sends the request, or downloads the certificate. */
  advance(host: string, order: OpenOrder, signal: AbortSignal): Promise<OrderStep>;
  /** Carries out a whole order with the challenge DNS-01. Resolves with the chain for the key. Only one can run at a time. */
  orderByDNS(host: string, key: string, dns: DNSChallenge, signal: AbortSignal): Promise<string>;
  /** Undefined if the issuer offers none. It needs no registration. */
  renewalWindow(pem: string, signal: AbortSignal): Promise<RenewalWindow | undefined>;
  /** `pem` has the certificate and its key. It needs no registration. */
  revoke(pem: string, signal: AbortSignal): Promise<void>;
}

/** RFC 9773 §4.2 */
export interface RenewalWindow {
  readonly startMs: number;
  readonly endMs: number;
  readonly retryAfterMs?: number | undefined;
}

export type OrderStep =
  /** `retryAfterMs` is a hint for polling. `problem` is the last error of a challenge that the issuer repeats. */
  | { readonly kind: "waiting"; readonly retryAfterMs?: number; readonly problem?: string }
  /** PEM. */
  | { readonly kind: "issued"; readonly chain: string };

export interface IssuerAccount extends Omit<AcmeAccount, "thumbprint" | "round"> {
  /** The secret key of `bindingID` in base64url, for the first registration. */
  readonly bindingKey?: string | undefined;
}

export class IssuerError extends Error {
  override readonly name = "IssuerError";
  readonly kind: Failure["kind"];
  readonly retryAfterMs: number | undefined;

  constructor(kind: Failure["kind"], detail: string, retryAfterMs?: number) {
    super(detail);
    this.kind = kind;
    this.retryAfterMs = retryAfterMs;
  }
}

/** The leader cannot run lego. The issuer has seen no order, so the pauses do not grow. */
export class NoLegoError extends IssuerError {}

/** The order can never give a usable certificate. Any other error may pass. */
export class FailedOrderError extends IssuerError {}

export function isRefusal(error: unknown): error is IssuerError & { readonly kind: "refused" } {
  return error instanceof IssuerError && error.kind === "refused";
}
