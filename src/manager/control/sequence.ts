/** Protects objects from concurrent changes. A writer sends the version that it has read. */
import type { ObjectMeta } from "../../shared/cluster/objects.ts";
import { rpcError } from "./rpc-errors.ts";

/**
 * Refuses a change of an outdated spec. Docker also refuses it when only a status has changed, as during an update,
 * which makes scripts fail that update a service twice.
 */
export function checkSequence(
  { version, specWrittenIn = version }: ObjectMeta,
  seen: number,
): void {
  if (seen >= specWrittenIn.index && seen <= version.index) return;
  throw rpcError("Unknown", "update out of sequence");
}
