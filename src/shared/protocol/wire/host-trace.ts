/** A question about a packet, and the node's answer. Both sides check what they decode. */

import * as v from "valibot";
import { whole } from "../../../base/data/every-field.ts";
import type { HostTrace, TraceQuestion } from "../../mesh/trace-result.ts";
import { decodeJson, protocol, text, texts } from "./json.ts";

const packet = { source: text, destination: text, protocol, port: v.number() };

const question = v.object({
  ...packet,
  from: v.variant("kind", [
    v.object({ kind: v.picklist(["process", "uplink"]) }),
    v.object({ kind: v.literal("tunnel"), etherSource: text }),
    v.object({ kind: v.literal("task"), address: text }),
  ]),
  clientPort: v.exactOptional(v.number()),
});

const hook = v.picklist(["prerouting", "input", "forward", "output", "postrouting"]);
const probe = v.object({
  ...packet,
  from: v.object({ host: text, link: text, etherSource: text }),
});
const outcome = v.variant("kind", [
  v.object({ kind: v.literal("task"), at: text, to: text, seenAs: text, replyThrough: text }),
  v.object({ kind: v.literal("tunnel"), at: text, to: text, packet: probe }),
  v.object({ kind: v.picklist(["process", "refused"]), at: text }),
  v.object({ kind: v.literal("dropped"), at: text, in: hook }),
  v.object({ kind: v.literal("gone"), at: text, source: text }),
]);
const ways = v.array(v.object({ steps: texts, outcome, percent: v.exactOptional(v.number()) }));

const balance = v.object({
  prefer: v.exactOptional(text),
  sticky: v.exactOptional(v.literal(true)),
  canaryPercent: v.exactOptional(v.number()),
});

const service = v.object({
  id: text,
  name: text,
  sharer: v.exactOptional(v.number()),
  live: v.number(),
  draining: v.number(),
  hidden: v.exactOptional(v.number()),
  awaited: v.exactOptional(v.literal(true)),
  allowedSources: v.exactOptional(texts),
  boundTo: v.exactOptional(texts),
  answeredAt: v.exactOptional(texts),
  balance: v.exactOptional(balance),
});

const answer = v.object({
  revision: v.number(),
  port: v.object({
    held: v.boolean(),
    answered: v.boolean(),
    others: v.exactOptional(v.array(v.object({ name: text, boundTo: texts }))),
    service: v.exactOptional(service),
    problem: v.exactOptional(text),
  }),
  endpoints: v.number(),
  ways,
  wanted: v.exactOptional(ways),
  known: v.exactOptional(v.array(v.object({ state: text, to: text }))),
  unknown: texts,
  offload: v.exactOptional(v.array(v.object({ path: text, reason: text, packets: v.number() }))),
});

/** Throws an InvalidParameterError for an invalid question. */
export function decodeTraceQuestion(bytes: Uint8Array): TraceQuestion {
  return whole<TraceQuestion>()(decodeJson(question, bytes));
}

/** Throws an InvalidParameterError for an invalid answer. */
export function decodeHostTrace(bytes: Uint8Array): HostTrace {
  const trace = decodeJson(answer, bytes);
  // A packet that leaves by the tunnel never comes from a process.
  return whole<HostTrace, "process">()(trace);
}
