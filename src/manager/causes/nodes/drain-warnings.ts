/** The warning about a drained node with data. `docker node update` prints no warnings, so other commands show it. */

import type { Node } from "../../../shared/cluster/objects.ts";
import { nounsOf } from "../../../shared/cluster/volumes/copy-records.ts";
import { divergedCopiesOf } from "../../local-volumes/copies.ts";
import { placedClaims, serviceOf } from "../../local-volumes/volume-claims.ts";
import type { Snapshot } from "../../store/store.ts";
import { nodeName, someOf } from "../words.ts";

export function drainWarningOf(snapshot: Snapshot, node: Node): string | undefined {
  if (node.spec.availability !== "drain") return undefined;
  const claims = placedClaims(snapshot)
    .filter((each) =>
      [each.place, ...divergedCopiesOf(each)].some(({ nodeID }) => nodeID === node.id),
    )
    .map(({ claim }) => claim)
    .filter((claim) => serviceOf(snapshot, claim) !== undefined);
  if (claims.length === 0) return undefined;
  const volumes = nounsOf(claims.map(({ volume }) => volume));
  const services = someOf(claims.map(({ service }) => service));
  return `node ${nodeName(node)} is drained, and has data of ${services} in ${volumes} (a drain moves no data: see 'weft why')`;
}
