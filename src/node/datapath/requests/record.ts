/** Decodes the eBPF programs' record of a connection (record.h). Pure. */
import { readU32, readU64 } from "../../../kernel/system/byte-order.ts";
import type { ConnectionRecord, ConnectionState } from "./connection-state.ts";

const MAGIC = 0x5746_0002;
/** Offsets in struct record. */
const REQUESTS_AT = 8;
const RESPONSES_AT = 72;
const ANSWERED_AT = 136;
const RECORD_BYTES = 144;
/** Offsets in struct stream. */
const FURTHEST_AT = 0;
const POSITION_AT = 8;
const BEGUN_AT = 36;
const FINISHED_AT = 44;
const STATE_AT = 48;
const FLAGS_AT = 52;
const HAS_LENGTH = 1 << 4;
const HAS_CODING = 1 << 5;
const IS_OPAQUE = 1 << 7;
/** From enum state. */
const MESSAGE = 0;
const OTHER = 1;
const LOST = 2;
const BODY = 3;

/** Undefined for a value of another program or version. TCP's counters must not be newer than the value. */
export function decodeRecord(
  value: Buffer,
  { received, sent }: Pick<ConnectionState, "received" | "sent">,
): ConnectionRecord | undefined {
  if (value.length < RECORD_BYTES || readU32(value, 0) !== MAGIC) return undefined;
  const requests = streamAt(value, REQUESTS_AT, received);
  const responses = streamAt(value, RESPONSES_AT, sent);
  // The difference is negative if the task has answered after the kernel read its counters.
  const unansweredBytes = Math.max(0, (received - readU32(value, ANSWERED_AT)) | 0);
  if (requests.isOpaque) return { protocol: "opaque", unansweredBytes };
  if (responses.isOpaque) return { protocol: "upgraded", unansweredBytes };
  if (requests.isOther || responses.isOther) return { protocol: "other", unansweredBytes };
  if (requests.isLost || responses.isLost) return { protocol: "unsure", unansweredBytes };
  // The program passes over gaps in a body. The last request is complete only when TCP has filled them.
  const arrived = requests.position > received ? requests.begun - 1 : requests.begun;
  const finished = Math.max(0, Math.min(arrived, requests.finished, responses.finished));
  const isStreaming = requests.isStreaming || responses.isStreaming;
  return { protocol: "http1", requests: requests.begun, finished, isStreaming, unansweredBytes };
}

/** `delivered`: the bytes that TCP has counted. They include packets that did not pass the program. */
function streamAt(value: Buffer, at: number, delivered: number) {
  const state = value.readUInt8(at + STATE_AT);
  const has = (flag: number) => (value.readUInt8(at + FLAGS_AT) & flag) !== 0;
  const position = readU64(value, at + POSITION_AT);
  const furthest = Math.max(delivered, readU64(value, at + FURTHEST_AT));
  return {
    isOpaque: has(IS_OPAQUE),
    // A transfer coding overrides a length (RFC 9112 §6.3). The flags stay set after their message.
    isStreaming: has(HAS_CODING) ? state !== MESSAGE : state === BODY && !has(HAS_LENGTH),
    isOther: state === OTHER,
    isLost: state === LOST || position < furthest,
    position,
    begun: readU32(value, at + BEGUN_AT),
    finished: readU32(value, at + FINISHED_AT),
  };
}
