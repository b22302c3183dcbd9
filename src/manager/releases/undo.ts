/** Undoes a failed release: each service that it has written gets the last version that worked. Pure except for the transaction. */
import type { Service } from "../../shared/cluster/objects.ts";
import { makeCurrent } from "../store/queries/payload-versions.ts";
import type { Failure, Release, Stay, WayBack } from "../store/records/releases.ts";
import type { Transaction } from "../store/store.ts";
import { trialOn } from "../store/trial.ts";
import { goBack, type Return } from "./go-back.ts";
import { servicesOfStack } from "./running-release.ts";
import { giveDefaults, touchedIn } from "./stack-writes.ts";

interface Undo {
  readonly release: Release;
  readonly failure: Failure;
  readonly now: string;
}

/** Makes the undo's writes, and returns the services that have not gone back. */
export function undoRelease(tx: Transaction, undo: Undo, way: WayBack): readonly Stay[] {
  const { stack, choices } = undo.release;
  const earlier = tx.kept();
  const stored = servicesOfStack(earlier, stack);
  for (const { kind, id } of way.payloads) makeCurrent(tx, kind, id);
  const { accepted, refused } = withoutRefused(tx, {
    stack,
    specs: way.services.map(({ before }) => before).filter((before) => typeof before === "object"),
    surplus: way.services.flatMap(
      ({ name, before }) => (before === "absent" && stored.get(name)) || [],
    ),
    isForced: false,
    now: undo.now,
  });
  const { services, stayed } = goBack(tx, accepted);
  const touched = new Set(touchedIn({ Services: services }));
  giveDefaults(tx, { stack, earlier, choices }, touched);
  for (const [name, service] of servicesOfStack(tx, stack)) {
    const failed = stored.get(name);
    if (failed && touched.has(name)) tx.put("service", asUndone(service, failed, undo));
  }
  const fresh = way.services.filter(({ name, before }) => before === "nothing" && stored.has(name));
  return [
    ...stayed,
    ...refused,
    ...fresh.map(({ name }) => ({ service: name, as: "new" }) as const),
  ];
}

/**
 * Goes back without the services that fail a check. No user waits for an undo, so a refused service stays, and the others
 * go back. Its ports may then refuse a further one.
 */
function withoutRefused(
  tx: Transaction,
  wanted: Return,
): { accepted: Return; refused: readonly Stay[] } {
  const found = goBack(trialOn(tx), wanted).refused;
  if (found.length === 0) return { accepted: wanted, refused: [] };
  const specs = wanted.specs.filter(({ name }) => found.every(({ service }) => service !== name));
  const { accepted, refused } = withoutRefused(tx, { ...wanted, specs });
  return {
    accepted,
    refused: [...found.map((each) => ({ ...each, as: "refused" }) as const), ...refused],
  };
}

/**
 * Marks the service as undone. As after an automatic rollback, the service has no previous spec, and `weft why` warns
 * until the next deploy.
 */
function asUndone(service: Service, failed: Service, { release, failure, now }: Undo): Service {
  const { previousSpec: _spec, previousRegistryAuth: _login, ...undone } = service;
  if (undone.updateStatus === undefined) return undone;
  const error = `release ${release.number} has failed at ${failure.service}`;
  const updateStatus = {
    state: "rollback_started",
    startedAt: now,
    message: `release ${release.number} is undone`,
    failure: failed.updateStatus?.failure ?? { specVersion: failed.specVersion.index, error },
  } as const;
  return { ...undone, updateStatus };
}
