/** A node's report about its kernel. A member may run other code, so decoding checks it. */

import * as v from "valibot";
import { whole } from "../../../base/data/every-field.ts";
import type { KernelMesh } from "../../mesh/kernel-mesh.ts";
import { STATUS_CLASSES } from "../../mesh/route-counts.ts";
import { decodeJson, dictionary, protocol, text, texts } from "./json.ts";

const shares = v.exactOptional(v.array(v.number()));
const sharer = v.exactOptional(v.number());
const ports = v.array(
  v.object({ protocol, publishedPort: v.number(), sharer, live: texts, shares }),
);
const sums = v.array(
  v.object({
    protocol,
    publishedPort: v.number(),
    sharer,
    taskID: text,
    connections: v.number(),
    receivedBytes: v.number(),
    sentBytes: v.number(),
  }),
);
const step = v.object({
  at: v.number(),
  ports: v.array(v.object({ port: text, connections: v.number(), bytes: v.number() })),
});

const routeCounts = v.object({
  requests: v.object(v.entriesFromList(STATUS_CLASSES, v.number())),
  latencies: v.array(v.number()),
});

const report = v.object({
  revision: v.number(),
  ports,
  routed: texts,
  connections: dictionary(v.number()),
  publishDefault: v.exactOptional(texts),
  routes: v.exactOptional(dictionary(routeCounts)),
  traffic: v.exactOptional(
    v.object({
      endpoints: sums,
      history: v.exactOptional(v.array(step)),
    }),
  ),
});

/** Throws an InvalidParameterError for an invalid report. */
export function decodeKernelMesh(bytes: Uint8Array): KernelMesh {
  return whole<KernelMesh>()(decodeJson(report, bytes));
}
