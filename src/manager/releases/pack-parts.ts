/**
 * Stores the parts of a project's packs. A part is an old version from its beginning, because a replacement would otherwise
 * write its content a second time. It has no name that users know, and ends with the last service or release that needs it.
 */
import type { PayloadKind, PayloadSpec, ServiceSpec } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { createPayload, validatePayload } from "../control/payloads/payload-writes.ts";
import { asOldVersion, isCurrent, versionsOf } from "../store/queries/payload-versions.ts";
import { isProjectPart } from "../store/records/releases.ts";
import type { Transaction } from "../store/store.ts";

/** The names of the secrets or configs that the services use as parts. */
export function partNamesIn(specs: readonly ServiceSpec[], kind: PayloadKind): ReadonlySet<string> {
  const containers = specs.map(({ taskTemplate }) => taskTemplate.containerSpec);
  const names = containers.flatMap(({ secrets = [], configs = [] }) =>
    kind === "secret"
      ? secrets.filter(isProjectPart).map(({ secretName }) => secretName)
      : configs.filter(isProjectPart).map(({ configName }) => configName),
  );
  return new Set(names);
}

/** Stores a part, and returns the ID of the version with this content. */
export function writePart(tx: Transaction, kind: PayloadKind, spec: PayloadSpec): string {
  validatePayload(kind, spec);
  const versions = versionsOf(tx, kind, spec.name);
  const known = versions.find((each) => sameValue({ ...each.spec, name: spec.name }, spec));
  if (known !== undefined) return known.id;
  const retire = (id: string) => {
    const payload = tx.get(kind, id);
    if (payload !== undefined) tx.put(kind, asOldVersion(payload) as never);
    return id;
  };
  // `docker stack deploy` creates the parts of a converted project as current versions.
  for (const { id } of versions.filter(isCurrent)) retire(id);
  return retire(createPayload(tx, kind, spec));
}
