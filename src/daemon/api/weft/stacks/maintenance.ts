/** `/weft/stacks/NAME/maintenance`: a page in place of a stack's tasks, at all its host names. */
import { ConflictError, InvalidParameterError } from "../../../../base/errors.ts";
import { namesOf, nodeName } from "../../../../manager/causes/words.ts";
import { putMaintenance } from "../../../../manager/control/maintenance-writes.ts";
import { servicesOfStack } from "../../../../manager/releases/running-release.ts";
import { maintenanceOf, nodesWithoutPages } from "../../../../manager/store/queries/maintenance.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { nodeStateOf } from "../../../../shared/cluster/nodes/node-state.ts";
import {
  flag,
  optional,
  required,
  struct,
  text,
} from "../../../../shared/cluster/objects/schema.ts";
import type { Service } from "../../../../shared/cluster/objects.ts";
import { httpRoutesOf, routeNames } from "../../../../shared/cluster/routes/http-labels.ts";
import {
  DEFAULT_MESSAGE,
  isPageMessage,
  MESSAGE_BYTES_MAX,
} from "../../../../shared/cluster/routes/maintenance-page.ts";
import { setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, param, readRequest } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { MaintenanceAnswer } from "./maintenance-answer.ts";
import { unknownStack } from "./unknown-stack.ts";

const maintenanceRequest = struct("weft.MaintenanceRequest", {
  isOn: required("On", flag, false),
  message: optional("Message", text),
});

/**
 * Turns a stack's maintenance on or off. Answers when the nodes have the change. Without a message, a page that is up
 * keeps its text.
 */
export async function postMaintenance(call: ApiCall): Promise<Answer> {
  const stack = param(call, "name");
  const { isOn, message } = await readRequest(call, maintenanceRequest);
  if (message !== undefined && (message.trim() === "" || !isPageMessage(message))) {
    throw new InvalidParameterError(
      `the message must be a text of 1 to ${MESSAGE_BYTES_MAX} bytes, without control characters`,
    );
  }
  const manager = requireLeader(call.context);
  const services = await manager.store.update((tx) => {
    const own = [...servicesOfStack(tx, stack).values()];
    const before = maintenanceOf(tx, stack);
    if (own.length === 0 && before === undefined) throw unknownStack(tx, stack);
    if (isOn) checkPage(tx, stack, own);
    putMaintenance(tx, stack, isOn ? (message?.trimEnd() ?? before ?? DEFAULT_MESSAGE) : undefined);
    return own;
  });
  setChange(call.response, `stack ${stack} maintenance ${isOn ? "on" : "off"}`);
  const late = await manager.awaitRoutes(services.map(({ id }) => id));
  const body: MaintenanceAnswer = {
    Names: hostNamesOf(services),
    Defaults: services
      .filter(({ spec }) => httpRoutesOf(spec).some(({ isDefault }) => isDefault))
      .map(({ spec }) => spec.name),
    Late: late.map(nodeName),
    Down: manager.store
      .view()
      .list("node")
      .filter((node) => nodeStateOf(node).kind === "unreachable")
      .map(nodeName),
  };
  return { status: 200, body };
}

/** Refuses a page that some clients would not see. */
function checkPage(snapshot: Snapshot, stack: string, services: readonly Service[]): void {
  if (hostNamesOf(services).length === 0) {
    throw new ConflictError(
      `${stack} has no host name, so no client would see the page. A published port cannot show it`,
    );
  }
  const old = nodesWithoutPages(snapshot);
  if (old.length === 0) return;
  throw new ConflictError(
    `the page needs Weft 0.10.0 on every node, or some would pass the requests on: upgrade ${namesOf(old)}`,
  );
}

function hostNamesOf(services: readonly Service[]): readonly string[] {
  const routes = services.flatMap(({ spec }) => httpRoutesOf(spec));
  return routes
    .filter(({ isDefault }) => !isDefault)
    .flatMap(routeNames)
    .sort();
}
