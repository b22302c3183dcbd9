/**
 * Turns the bytes of a query into those of its answer. Names of the cluster are answered at once, others by the
 * upstream resolver if there is one.
 */
import type { Random } from "../../../base/random.ts";
import { AnswerMemo } from "./answer-memo.ts";
import { lookUp, type SearchScope } from "./lookup.ts";
import {
  decodeQuery,
  encodeLookup,
  encodeRefusal,
  QUERY_BYTES_MAX,
  STREAM_BYTES_MAX,
} from "./wire.ts";

/** For one container, which asks for the same few names. */
const ANSWERS_MAX = 1_024;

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
  /** Number of cached answers. */
  readonly answersMax?: number;
}

export class Responder {
  readonly #components: ResponderComponents;
  readonly #memo: AnswerMemo;

  constructor(components: ResponderComponents) {
    this.#components = components;
    this.#memo = new AnswerMemo(components.answersMax ?? ANSWERS_MAX);
  }

  /** Returns undefined for packets that get no answer, and a promise only for queries that go upstream. */
  respond(data: Buffer, transport: Transport): Buffer | undefined | Promise<Buffer | undefined> {
    const { scope, random, upstream } = this.#components;
    const seen = scope();
    const known = transport === "udp" ? this.#memo.find(data, seen.sets, random) : undefined;
    if (known !== undefined) return known;
    const query = decodeQuery(data);
    if (query === undefined) return undefined;
    const { question, refusal } = query;
    if (question === undefined || refusal !== undefined) {
      return encodeRefusal(query, refusal ?? "FORMERR");
    }
    const lookup = lookUp(seen, question, random);
    if (lookup.kind === "foreign" && upstream !== undefined) {
      return upstream
        .exchange(data.subarray(0, QUERY_BYTES_MAX), transport)
        .catch(() => encodeRefusal(query, "SERVFAIL"));
    }
    if (transport === "tcp") return encodeLookup(query, lookup, STREAM_BYTES_MAX).bytes;
    const answer = encodeLookup(query, lookup, query.datagramMax);
    // Unknown names are not cached, because there is no limit to them. Neither are truncated answers, which
    // contain a new random choice each time.
    if (lookup.kind === "data" && !answer.isCut) this.#memo.remember(data, answer);
    return answer.bytes;
  }
}
