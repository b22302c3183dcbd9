/** How members reach each other: datagrams, which may be lost, and connections. */
import type { Duplex } from "node:stream";
import type { Address } from "./address.ts";

export interface TransportHandlers {
  onPacket(from: Address, bytes: Buffer): void;
  /** A host connected. The receiver ends or destroys the stream. */
  onStream(from: Address, stream: Duplex): void;
  /** An error on this host. The transport continues as far as possible. */
  onError(error: Error): void;
}

export interface Transport {
  /** The address that others use. Complete after `start`. */
  readonly address: Address;
  start(handlers: TransportHandlers): Promise<void>;
  stop(): Promise<void>;
  /** Sends without confirmation. */
  send(to: Address, bytes: Buffer): void;
  /** Opens a connection to a member. Rejects with UnavailableError if that fails. */
  dial(to: Address, signal: AbortSignal): Promise<Duplex>;
}

/**
 * Inbound connections at one time. At the limit the oldest is closed, because a member's take only milliseconds.
 */
export const INBOUND_STREAMS_MAX = 128;
