/** Decodes queries and encodes answers with dns-packet, within the size that the client accepts. */
import {
  type Answer,
  AUTHORITATIVE_ANSWER,
  decode,
  encode,
  encodingLength,
  type Packet,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
} from "dns-packet";
import type { AnswerRecord, Lookup, Question } from "./lookup.ts";
import { isDomainName } from "./name-sets.ts";

/** A query has one name. Longer messages are not decoded. */
export const QUERY_BYTES_MAX = 4_096;
/** The length of a header. */
const QUERY_BYTES_MIN = 12;
/** Positions of the four record counts in the header. */
const COUNTS_AT = [4, 6, 8, 10] as const;
/**
 * Besides its question, a query has EDNS options and perhaps a signature. With more records it is malformed and
 * not decoded.
 */
const RECORDS_MAX = 4;
/** Maximum size of a datagram without EDNS (RFC 1035 §4.2.1). */
const PLAIN_BYTES_MAX = 512;
/** The largest datagram that is offered and sent. */
const DATAGRAM_BYTES_MAX = 4_096;
/** The length field of a TCP answer has two bytes. */
export const STREAM_BYTES_MAX = 65_535;

/** Short, so that clients notice changes quickly. */
const TTL_S = 1;

export type ResponseCode = "NOERROR" | "FORMERR" | "SERVFAIL" | "NXDOMAIN" | "NOTIMP" | "REFUSED";

const CODES: Readonly<Record<ResponseCode, number>> = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
};

export interface Query {
  readonly id: number;
  /** Absent if the question is not supported. `refusal` is the response code for that case. */
  readonly question?: Question;
  readonly refusal?: ResponseCode;
  readonly recursionDesired: boolean;
  /** Whether the client supports EDNS. */
  readonly edns: boolean;
  /** The longest datagram that the client accepts. */
  readonly datagramMax: number;
}

/** Undefined for packets that get no answer: responses, and incomplete headers. */
export function decodeQuery(data: Buffer): Query | undefined {
  if (data.length < QUERY_BYTES_MIN || data.length > QUERY_BYTES_MAX) return undefined;
  const flags = data.readUInt16BE(2);
  // Answering a response could start an endless exchange.
  if ((flags & 0x8000) !== 0) return undefined;
  const base = {
    id: data.readUInt16BE(0),
    recursionDesired: (flags & RECURSION_DESIRED) !== 0,
    edns: false,
    datagramMax: PLAIN_BYTES_MAX,
  };
  if (((flags >> 11) & 0xf) !== 0) return { ...base, refusal: "NOTIMP" };
  const [questions, ...records] = COUNTS_AT.map((at) => data.readUInt16BE(at));
  if (questions !== 1 || records.reduce((sum, count) => sum + count) > RECORDS_MAX) {
    return { ...base, refusal: "FORMERR" };
  }
  let packet: Packet;
  try {
    packet = decode(data);
  } catch {
    return { ...base, refusal: "FORMERR" };
  }
  return { ...base, ...ednsOf(packet), ...questionOf(packet) };
}

function ednsOf({ additionals = [] }: Packet): Partial<Query> {
  const option = additionals.find(({ type }) => type === "OPT");
  if (option?.type !== "OPT") return {};
  const asked = Math.max(option.udpPayloadSize, PLAIN_BYTES_MAX);
  return { edns: true, datagramMax: Math.min(asked, DATAGRAM_BYTES_MAX) };
}

function questionOf({ questions = [] }: Packet): Partial<Query> {
  const [question] = questions;
  if (question === undefined) return { refusal: "FORMERR" };
  const { name, type } = question;
  if (name !== "." && !isDomainName(name)) return { refusal: "FORMERR" };
  if (question.class !== "IN") return { question: { name, type }, refusal: "REFUSED" };
  return { question: { name, type } };
}

/**
 * Encodes the answer in at most `bytesMax` bytes. Records that do not fit are left out, and the answer is marked
 * as truncated.
 */
export function encodeLookup(query: Query, lookup: Lookup, bytesMax: number): Buffer {
  if (lookup.kind === "foreign") return encodeRefusal(query, "REFUSED");
  if (lookup.kind === "nothing") return encodeRefusal(query, "NXDOMAIN");
  const answers = lookup.answers.map(recordOf);
  const whole = packetOf(query, "NOERROR", answers, lookup.additionals.map(recordOf));
  return encode(encodingLength(whole) > bytesMax ? truncated(query, answers, bytesMax) : whole);
}

export function encodeRefusal(query: Query, code: ResponseCode): Buffer {
  return encode(packetOf(query, code, [], []));
}

/** Leaves out the additional addresses first, then as many answers as necessary. */
function truncated(query: Query, answers: readonly Answer[], bytesMax: number): Packet {
  const bare = packetOf(query, "NOERROR", answers, []);
  if (encodingLength(bare) <= bytesMax) return bare;
  let room = bytesMax - encodingLength(packetOf(query, "NOERROR", [], []));
  let count = 0;
  for (const answer of answers) {
    room -= encodingLength({ answers: [answer] }) - QUERY_BYTES_MIN;
    if (room < 0) break;
    count += 1;
  }
  const packet = packetOf(query, "NOERROR", answers.slice(0, count), []);
  return { ...packet, flags: (packet.flags ?? 0) | TRUNCATED_RESPONSE };
}

function packetOf(
  query: Query,
  code: ResponseCode,
  answers: readonly Answer[],
  additionals: readonly Answer[],
): Packet {
  const desired = query.recursionDesired ? RECURSION_DESIRED : 0;
  const { question } = query;
  return {
    type: "response",
    id: query.id,
    flags: AUTHORITATIVE_ANSWER | RECURSION_AVAILABLE | desired | CODES[code],
    questions: question === undefined ? [] : [questionRecord(question)],
    answers: [...answers],
    additionals: query.edns ? [...additionals, ownEdns()] : [...additionals],
  };
}

function questionRecord({ name, type }: Question) {
  return { name, type, class: "IN" } as NonNullable<Packet["questions"]>[number];
}

function ownEdns(): Answer {
  return {
    type: "OPT",
    name: ".",
    udpPayloadSize: DATAGRAM_BYTES_MAX,
    extendedRcode: 0,
    ednsVersion: 0,
    flags: 0,
    flag_do: false,
    options: [],
  };
}

function recordOf(record: AnswerRecord): Answer {
  const { type, name } = record;
  if (type !== "SRV") return { type, name, ttl: TTL_S, class: "IN", data: record.data };
  const data = { ...record.data, priority: 0, weight: 1 };
  return { type, name, ttl: TTL_S, class: "IN", data };
}
