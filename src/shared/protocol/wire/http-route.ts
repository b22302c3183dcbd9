/** A service's route, and the problems of a node's proxy, on the wire. */

import * as v from "valibot";
import { present } from "../../../base/data/defined.ts";
import { noOtherField, whole } from "../../../base/data/every-field.ts";
import type { HttpRoute } from "../../cluster/http-labels.ts";
import type { HttpRoute as HttpRouteMessage } from "../gen/weft_pb.ts";
import { text, texts } from "./json.ts";

export function encodeRoute(route: HttpRoute) {
  const { hosts, path = "", port, tls, allow = [], boundTo = [], ...rest } = route;
  noOtherField(rest);
  return {
    hosts: [...hosts],
    path,
    port,
    tlsOff: tls === "off",
    tlsSecret: typeof tls === "string" ? "" : tls.secret,
    allow: [...allow],
    boundTo: [...boundTo],
  };
}

export function decodeRoute(message: HttpRouteMessage): HttpRoute {
  const { hosts, path, port, tlsOff, tlsSecret: secret, allow, boundTo } = message;
  const tls = tlsOff ? "off" : secret === "" ? "auto" : { secret };
  return whole<HttpRoute>()({ hosts, port, tls, ...present({ path, allow, boundTo }) });
}

const proxyProblem = v.variant("kind", [
  v.object({ kind: v.literal("missing") }),
  v.object({ kind: v.literal("too-old"), version: text }),
  v.object({ kind: v.literal("failed"), message: text }),
  v.object({ kind: v.literal("port-conflict"), port: v.number() }),
  v.object({ kind: v.literal("route"), serviceID: text, message: text }),
  v.object({ kind: v.literal("certificate"), hosts: texts, message: text }),
]);

/** Leaves out the kinds of a later version. */
export const proxyProblems = v.pipe(
  v.array(v.fallback(v.optional(proxyProblem), undefined)),
  v.transform((all) => all.filter((problem) => problem !== undefined)),
);
