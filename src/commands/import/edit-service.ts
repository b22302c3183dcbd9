/** Reads and changes a service by the API of either cluster. */
import { type Json, recordOf } from "../../base/data/decode.ts";
import type { EngineClient } from "../../node/runtime/docker/engine-client.ts";
import { specOf } from "./swarm-snapshot.ts";

export async function inspectService(client: EngineClient, name: string): Promise<Json> {
  return recordOf(await client.call("GET", `/services/${encodeURIComponent(name)}`));
}

/** Changes nothing if `edit` returns the same definition. */
export async function editService(
  client: EngineClient,
  name: string,
  edit: (spec: Json) => Json,
): Promise<void> {
  const service = await inspectService(client, name);
  const spec = specOf(service);
  const edited = edit(spec);
  if (edited === spec) return;
  const version = Number(recordOf(service["Version"])["Index"]);
  const path = `/services/${String(service["ID"])}/update`;
  await client.call("POST", path, { query: { version }, body: edited });
}
