/** `/weft/promote`: continues an update whose canary waits. The path is Weft's own. */
import { InvalidParameterError } from "../../../../base/errors.ts";
import { promoteCanary } from "../../../../manager/control/services/canary-writes.ts";
import { findService } from "../../../../manager/store/queries/finders.ts";
import { type Answer, type ApiCall, strictBoolParam } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

export async function postPromote(call: ApiCall): Promise<Answer> {
  const { store } = requireManager(call.context);
  const reference = call.query.get("service") ?? "";
  if (reference === "") throw new InvalidParameterError("name a service, as in service=web");
  const isForced = strictBoolParam(call.query, "force");
  const body = await store.update((tx) => {
    const service = findService(tx, reference);
    promoteCanary(tx, service, isForced);
    return { ID: service.id, Name: service.spec.name };
  });
  return { status: 200, body };
}
