/** Reads and changes a service by the API of either cluster. */

import type { Json } from "../../base/data/decode.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import {
  decodeService,
  type SwarmService,
  type SwarmServiceSpec,
} from "../../shared/docker/swarm-objects.ts";

export async function inspectService(client: EngineClient, name: string): Promise<SwarmService> {
  return decodeService(await client.call("GET", `/services/${encodeURIComponent(name)}`));
}

/** Changes nothing if `edit` returns the definition's own `raw`. */
export async function editService(
  client: EngineClient,
  name: string,
  edit: (spec: SwarmServiceSpec) => Json,
): Promise<void> {
  const { ID, Spec, Version } = await inspectService(client, name);
  const body = edit(Spec);
  if (body === Spec.raw) return;
  await client.call("POST", `/services/${ID}/update`, { query: { version: Version.Index }, body });
}
