/** Which builds and pulled images the nodes have to keep. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";
import { fixedNameOf, type ImageUses, keyOf } from "../../../shared/protocol/image-keys.ts";
import { keptSpecsIn, releasesIn } from "../../store/records/releases.ts";
import type { Snapshot } from "../../store/store.ts";

export function imageUses(snapshot: Snapshot): ImageUses {
  const releases = [...releasesIn(snapshot).values()].flat();
  const ofServices = snapshot
    .list("service")
    .flatMap(({ spec, previousSpec }) => [spec, previousSpec].flatMap((each) => each ?? []));
  return {
    ofReleases: keysOf(releases.flatMap(({ specs }) => specs)),
    needed: keysOf([...ofServices, ...keptSpecsIn(snapshot)]),
  };
}

function keysOf(specs: readonly ServiceSpec[]): readonly string[] {
  return [...new Set(specs.flatMap(keyIn))].sort();
}

const keyIn = onceForEach(({ taskTemplate }: ServiceSpec): readonly string[] => {
  // A damaged service may lack its template.
  const name = fixedNameOf(taskTemplate?.containerSpec?.image ?? "");
  return name === undefined ? [] : [keyOf(name)];
});
