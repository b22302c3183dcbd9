/** The error for a name that no stack has. */
import { NotFoundError } from "../../../../base/errors.ts";
import { suggestion } from "../../../../base/text/typos.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";

export function unknownStack(snapshot: Snapshot, name: string): NotFoundError {
  const services = snapshot.list("service");
  if (services.some(({ spec }) => spec.name === name))
    return new NotFoundError(`${name} is a service, and this command takes a stack`);
  const stacks = services.flatMap(({ spec }) => stackOf(spec) ?? []);
  return new NotFoundError(`stack ${name} not found${suggestion(name, stacks)}`);
}
