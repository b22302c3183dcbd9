/**
 * Turns the bytes of a query into those of its answer. Names of the cluster are answered here, others by the
 * upstream resolver if there is one.
 */
import type { Random } from "../../../base/random.ts";
import { lookUp, type SearchScope } from "./lookup.ts";
import {
  decodeQuery,
  encodeLookup,
  encodeRefusal,
  QUERY_BYTES_MAX,
  STREAM_BYTES_MAX,
} from "./wire.ts";

export type Transport = "udp" | "tcp";

/** The resolver for names outside the cluster. */
export interface Upstream {
  /** Resolves with the answer's bytes. Rejects on timeout. */
  exchange(query: Buffer, transport: Transport): Promise<Buffer>;
}

export interface ResponderComponents {
  /** The names that this client may see now. */
  readonly scope: () => SearchScope;
  readonly random: Random;
  /** Without it, external names are refused. */
  readonly upstream?: Upstream;
}

export class Responder {
  readonly #components: ResponderComponents;

  constructor(components: ResponderComponents) {
    this.#components = components;
  }

  /** Returns undefined for packets that get no answer, and a promise only for queries that go upstream. */
  respond(data: Buffer, transport: Transport): Buffer | undefined | Promise<Buffer | undefined> {
    const { scope, random, upstream } = this.#components;
    const query = decodeQuery(data);
    if (query === undefined) return undefined;
    const { question, refusal } = query;
    if (question === undefined || refusal !== undefined) {
      return encodeRefusal(query, refusal ?? "FORMERR");
    }
    const lookup = lookUp(scope(), question, random);
    if (lookup.kind === "foreign" && upstream !== undefined) {
      return upstream
        .exchange(data.subarray(0, QUERY_BYTES_MAX), transport)
        .catch(() => encodeRefusal(query, "SERVFAIL"));
    }
    const bytesMax = transport === "tcp" ? STREAM_BYTES_MAX : query.datagramMax;
    return encodeLookup(query, lookup, bytesMax);
  }
}
