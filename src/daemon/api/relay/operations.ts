/** The requests that reach a task on any node. The manager relays no others, and the task's node accepts no others. */
import type { IncomingMessage } from "node:http";
import { Router, unversioned } from "../server/router.ts";

const ROUTER = new Router([
  { method: "GET", path: "/containers/:id/json" },
  { method: "GET", path: "/containers/:id/logs" },
  { method: "GET", path: "/containers/:id/top" },
  { method: "GET", path: "/containers/:id/stats" },
  { method: "GET", path: "/containers/:id/volumes" },
  { method: "HEAD", path: "/containers/:id/archive" },
  { method: "GET", path: "/containers/:id/archive" },
  { method: "PUT", path: "/containers/:id/archive" },
  { method: "POST", path: "/containers/:id/exec" },
  { method: "POST", path: "/containers/:id/attach", isForOneOffs: true },
  { method: "POST", path: "/containers/:id/resize", isForOneOffs: true },
  { method: "POST", path: "/containers/:id/kill", isForOneOffs: true },
  { method: "POST", path: "/containers/:id/wait", isForOneOffs: true },
  { method: "POST", path: "/exec/:id/start" },
  { method: "POST", path: "/exec/:id/resize" },
  { method: "GET", path: "/exec/:id/json" },
] as const);

export interface Operation {
  /** The path without its version, as "/containers/:id/logs". */
  readonly path: NonNullable<ReturnType<typeof ROUTER.match>>["route"]["path"];
  /** The client's name for the container or the exec. */
  readonly id: string;
  readonly isOfExec: boolean;
  /** Only a task of `weft run` allows it. */
  readonly isForOneOffs: boolean;
  readonly version: string | undefined;
  /** With its question mark, or empty. */
  readonly query: string;
}

export function operationOf({
  method = "",
  url = "/",
}: Pick<IncomingMessage, "method" | "url">): Operation | undefined {
  const { path: asked, version } = unversioned(url);
  const match = ROUTER.match(method, asked);
  if (match === undefined) return undefined;
  const { path } = match.route;
  const query = url.includes("?") ? url.slice(url.indexOf("?")) : "";
  return {
    path,
    id: match.params["id"] ?? "",
    isOfExec: path.startsWith("/exec/"),
    isForOneOffs: "isForOneOffs" in match.route,
    version,
    query,
  };
}

/** Whether its connection is upgraded, and then has a program's input and output. */
export function isStream(operation: Operation | undefined): operation is Operation {
  return operation?.path === "/exec/:id/start" || operation?.path === "/containers/:id/attach";
}

export function urlOf({ path, id, version, query }: Operation): string {
  const prefix = version === undefined ? "" : `/v${version}`;
  return `${prefix}${path.replace(":id", encodeURIComponent(id))}${query}`;
}
