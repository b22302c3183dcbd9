/** The images that one request has inspected in this node's Engine. Many services of a deploy can share an image. */
import { onceForEach } from "../../../base/data/memo.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import type { ApiCall } from "../request/call.ts";
import type { EngineAnswer } from "./engine-proxy.ts";

const answersOf = onceForEach<ApiCall, Map<string, Promise<EngineAnswer>>>(() => new Map());

/** Asks the Engine once for each name and request. So all services of a deploy get one image, also if its tag moves. */
export function inspectImage(call: ApiCall, name: string): Promise<EngineAnswer> {
  const path = `/images/${encodeURIComponent(imageByName(name))}/json`;
  return answersOf(call).getOrInsertComputed(path, () =>
    call.context.engine.askIfRunning("GET", path, call.signal),
  );
}
