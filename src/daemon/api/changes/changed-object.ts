/**
 * Finds what a request has changed. Only the leader has the object just before and after. It sends the names in a header,
 * for the log of the node that the client has called.
 */
import type { ServerResponse } from "node:http";
import { isDeepStrictEqual } from "node:util";
import { isRecord, recordOf, stringOf } from "../../../base/data/decode.ts";
import { present } from "../../../base/data/defined.ts";
import { WeftError } from "../../../base/errors.ts";
import {
  findCluster,
  findNetwork,
  findNode,
  findPayload,
  findService,
  findVolume,
} from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { ApiCall, ApiRoute } from "../request/call.ts";

const CHANGE_HEADER = "x-weft-change";
/** A longer name or list of fields is cut, since clients limit the size of headers. */
const BYTES_MAX = 2_000;

interface Found {
  readonly id: string;
  readonly spec: { readonly name?: string };
  readonly description?: { readonly hostname: string };
}

/** By the noun in a route's path. */
const FINDERS: Readonly<
  Record<string, (snapshot: Snapshot, reference: string) => Found | undefined>
> = {
  service: findService,
  node: findNode,
  network: findNetwork,
  volume: findVolume,
  swarm: findCluster,
  secret: (snapshot, reference) => newestPayload(snapshot, "secret", reference),
  config: (snapshot, reference) => newestPayload(snapshot, "config", reference),
};

/** The same route. If it writes an object of the cluster, its answers have the header. */
export function namingChanges(route: ApiRoute): ApiRoute {
  const [, kind = ""] = /^(?:\/weft)?\/(\w+?)s?\//.exec(route.path) ?? [];
  if (route.method === "GET" || !(kind in FINDERS)) return route;
  const handle = async (call: ApiCall) => {
    const before = find(call, kind, call.params["id"] ?? call.params["name"]);
    // A refused request has an object too.
    if (before) setChange(call.response, nameOf(kind, before));
    const answer = await route.handle(call);
    const { ID, Id, Name } = recordOf(answer?.body);
    const after =
      find(call, kind, before?.id ?? stringOf(ID ?? Id ?? Name)) ??
      find(call, kind, before?.spec.name);
    if (after)
      setChange(
        call.response,
        nameOf(kind, after),
        before && changedFields(before.spec, after.spec),
      );
    return answer;
  };
  return { ...route, handle };
}

/** The log's fields `object` and `fields`, as far as the answer has them. */
export function changeOf(response: ServerResponse): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(stringOf(response.getHeader(CHANGE_HEADER))));
}

function nameOf(kind: string, { id, spec, description }: Found): string {
  return `${kind} ${description?.hostname ?? spec.name ?? id}`;
}

/** A handler calls this itself for an object that is none of Docker's. */
export function setChange(
  response: ServerResponse,
  object: string,
  fields: readonly string[] = [],
): void {
  if (response.headersSent) return;
  const change = new URLSearchParams({
    object: cut(object),
    ...present({ fields: cut(fields.join(" ")) }),
  });
  response.setHeader(CHANGE_HEADER, change.toString());
}

/** The paths of the fields that differ. A list counts as one field, because its items are values. */
export function changedFields(
  before: unknown,
  after: unknown,
  path: readonly string[] = [],
): readonly string[] {
  if (isDeepStrictEqual(before ?? [], after ?? [])) return [];
  if (!isRecord(before) && !isRecord(after)) return [path.join(".")];
  const [old, next] = [recordOf(before), recordOf(after)];
  return Object.keys({ ...old, ...next }).flatMap((key) =>
    changedFields(old[key], next[key], [...path, key]),
  );
}

function find({ context }: ApiCall, kind: string, reference = ""): Found | undefined {
  const snapshot = context.backend.manager()?.store.view();
  try {
    return snapshot && FINDERS[kind]?.(snapshot, reference);
  } catch (error) {
    if (error instanceof WeftError) return undefined;
    throw error;
  }
}

/** Other data makes a new version with a new ID. */
function newestPayload(snapshot: Snapshot, kind: "secret" | "config", reference: string): Found {
  return findPayload(snapshot, kind, findPayload(snapshot, kind, reference).spec.name);
}

function cut(text: string): string {
  const bytes = Buffer.from(text);
  return bytes.length > BYTES_MAX ? `${bytes.toString("utf8", 0, BYTES_MAX)}…` : text;
}
