/** The local Engine's networks, including the placeholders for the cluster's networks. */

import { isName } from "../../../manager/store/queries/finders.ts";
import { NETWORK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import {
  type DockerNetwork,
  decodeNetwork,
  decodeNetworks,
} from "../../../shared/docker/engine-objects.ts";
import { looksLikeID } from "../../../shared/docker/id-prefixes.ts";
import type { ApiCall } from "../request/call.ts";
import { jsonOf } from "./engine-proxy.ts";

/** The name of Weft's network driver on the Engine. */
export const WEFT_DRIVER = "weft";

export interface EngineNetwork {
  /** The Engine has no network with this name, ID or prefix of an ID. */
  readonly isMissing: boolean;
  /** The Engine has taken a name in the cluster for the beginning of an ID. The network counts as missing. */
  readonly isMistaken: boolean;
  /** The Engine's description; empty without one. */
  readonly described: DockerNetwork;
}

export async function engineNetwork(
  { context, signal }: ApiCall,
  reference: string,
): Promise<EngineNetwork> {
  const path = `/networks/${encodeURIComponent(reference)}`;
  const answer = await context.engine.get(path, signal);
  const described = decodeNetwork(answer.status === 200 ? jsonOf(answer) : {});
  const snapshot = context.backend.manager()?.store.view();
  const isByID =
    answer.status === 200 && described.Name !== reference && described.Id.startsWith(reference);
  // The Engine refuses the beginning of several IDs. A worker does not know all names, so it has to ask the managers.
  const isAmbiguous = answer.status === 400 && looksLikeID(reference);
  if ((isByID || isAmbiguous) && isName(snapshot, reference))
    return { isMissing: true, isMistaken: true, described: decodeNetwork({}) };
  const isMissing = answer.status === 404 || (isAmbiguous && snapshot === undefined);
  return { isMissing, isMistaken: false, described };
}

/** All networks of the Engine; empty when it does not answer with 200. */
export async function engineNetworks({
  context,
  signal,
}: ApiCall): Promise<readonly DockerNetwork[]> {
  const answer = await context.engine.get("/networks", signal);
  return answer.status === 200 ? decodeNetworks(jsonOf(answer)) : [];
}

/** Whether a network of the Engine represents one of the cluster. Those with local drivers have only a label. */
export function isPlaceholder({ Driver, Labels }: DockerNetwork): boolean {
  return Driver === WEFT_DRIVER || NETWORK_LABEL in Labels;
}
