/**
 * A node's claims on floating addresses. They are a part of the node's announcement in the gossip, so the
 * newest one wins.
 */

import { addressBytes, addressOfBytes } from "../../base/net/ip-address.ts";
import { macBytes, macText } from "../../base/net/mac-address.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import { Fields } from "../gossip/messages.ts";
import { DecodeError, type Packed, PackedReader, packFields } from "../gossip/msgpack.ts";
import type { Obstacle } from "./obstacles.ts";

export interface NodeClaims {
  /** The node's own addresses in the subnets of floating ones. */
  readonly links: readonly ClaimedLink[];
  /** By address, the term in which the node holds it. */
  readonly terms: ReadonlyMap<string, number>;
  /** The handovers that a user has asked this node for. */
  readonly handovers: readonly RequestedHandover[];
  /** Addresses that it has just failed to take. Other candidates try first. */
  readonly failed: readonly string[];
  /** By address. */
  readonly obstacles: ReadonlyMap<string, Obstacle>;
  /** Whether the node can take addresses. */
  readonly isReady: boolean;
  /** Its host shuts down, or it leaves the cluster. */
  readonly isLeaving: boolean;
  /** It has the user's program, and needs no interface in an address' subnet. */
  readonly hasProgram: boolean;
}

export interface ClaimedLink {
  /** With its prefix length. */
  readonly address: string;
  readonly mac: string;
}

/** The nodes are given by their indexes. */
export interface RequestedHandover {
  readonly address: string;
  readonly from: number;
  readonly to: number;
}

/** A longer list makes the claims invalid. It is above the number of floating addresses. */
const LIST_LENGTH_MAX = 512;
/** A reason is cut here, so that those of all addresses fit into an announcement. */
const REASON_BYTES_MAX = 160;
const MAC_BYTES = 6;
export const TERM_MAX = 2 ** 32 - 1;

export function encodeClaims(claims: NodeClaims): Buffer {
  const { links, terms, handovers, failed, obstacles, ...flags } = claims;
  const bytesOf = (address: string) => addressBytes(address) ?? Buffer.alloc(0);
  return packFields({
    Leaving: flags.isLeaving,
    Links: links.map(({ address, mac }) => {
      const [own = "", length] = address.split("/");
      return [bytesOf(own), Number(length), macBytes(mac)];
    }),
    Moves: handovers.map(({ address, from, to }) => [bytesOf(address), from, to]),
    Obstacles: Array.from(obstacles, ([address, { ports, isTotal, reason }]) => [
      bytesOf(address),
      ports,
      isTotal,
      Buffer.from(reason).subarray(0, REASON_BYTES_MAX),
    ]),
    Program: flags.hasProgram,
    Ready: flags.isReady,
    Retrying: failed.map(bytesOf),
    Terms: Array.from(terms, ([address, term]) => [bytesOf(address), term]),
  });
}

/** Undefined for invalid bytes. Their node is then no candidate. */
export function decodeClaims(bytes: Buffer): NodeClaims | undefined {
  try {
    const fields = Fields.read(new PackedReader(bytes));
    const rows = (name: string) => fields.list(name, LIST_LENGTH_MAX).map(rowOf);
    return {
      links: rows("Links").map(linkOf),
      terms: new Map(rows("Terms").map(([address, term]) => [addressOf(address), countOf(term)])),
      handovers: rows("Moves").map(([address, from, to]) => ({
        address: addressOf(address),
        from: countOf(from),
        to: countOf(to),
      })),
      failed: fields.list("Retrying", LIST_LENGTH_MAX).map(addressOf),
      obstacles: new Map(rows("Obstacles").map(obstacleOf)),
      isReady: fields.flag("Ready"),
      isLeaving: fields.flag("Leaving"),
      hasProgram: fields.flag("Program"),
    };
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

function linkOf([own, length, mac]: readonly Packed[]): ClaimedLink {
  const address = addressOf(own);
  const bits = (addressBytes(address)?.length ?? 0) * 8;
  if (!(mac instanceof Uint8Array) || mac.length !== MAC_BYTES || countOf(length) > bits) {
    throw new DecodeError("a link is invalid");
  }
  return { address: `${address}/${countOf(length)}`, mac: macText(mac) };
}

function obstacleOf([address, ports, isTotal, text]: readonly Packed[]): [string, Obstacle] {
  if (!(text instanceof Uint8Array)) throw new DecodeError("an obstacle is invalid");
  const reason = plainLine(Buffer.from(text).toString(), REASON_BYTES_MAX);
  return [addressOf(address), { ports: countOf(ports), isTotal: isTotal === true, reason }];
}

function rowOf(packed: Packed): readonly Packed[] {
  if (Array.isArray(packed)) return packed as readonly Packed[];
  throw new DecodeError("an entry is not a list");
}

function addressOf(packed: Packed | undefined): string {
  const address = packed instanceof Uint8Array ? addressOfBytes(packed) : undefined;
  if (address === undefined) throw new DecodeError("an address is invalid");
  return address;
}

function countOf(packed: Packed | undefined): number {
  const isNumber = typeof packed === "number" && Number.isInteger(packed);
  if (isNumber && packed >= 0 && packed <= TERM_MAX) return packed;
  throw new DecodeError("a number is invalid");
}
