/** The defaults with which a release or its undo replaces a service's tasks. Pure. */
import { present } from "../../base/data/defined.ts";
import { isOnHostNetwork } from "../../shared/cluster/networks/predefined-networks.ts";
import type { Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../shared/cluster/routes/http-labels.ts";
import { keepsData } from "../../shared/cluster/tasks/failover.ts";
import type { Choice } from "../store/records/releases.ts";

/** `replaced` are the specs that the service's tasks may have. */
export function withDefaults(
  service: Omit<Service, "version">,
  replaced: readonly ServiceSpec[],
  choices: readonly Choice[],
): Omit<Service, "version"> {
  const { spec, specVersion, updateStatus } = service;
  const isRollback = updateStatus?.state === "rollback_started";
  const stopsFirst =
    choices.includes("update stop-first") ||
    (isRollback && choices.includes("rollback stop-first"));
  const startsFirst = !stopsFirst && hasClients(spec) && [spec, ...replaced].every(mayRunTwice);
  const resumes = !choices.includes("pause");
  return { ...service, releaseDefaults: { specVersion, ...present({ startsFirst, resumes }) } };
}

function hasClients(spec: ServiceSpec): boolean {
  return (spec.endpointSpec?.ports.length ?? 0) > 0 || httpRoutesOf(spec).length > 0;
}

function mayRunTwice({ taskTemplate, endpointSpec }: ServiceSpec): boolean {
  const hasHostPort = endpointSpec?.ports.some(({ publishMode }) => publishMode === "host");
  return !keepsData(taskTemplate) && !hasHostPort && !isOnHostNetwork(taskTemplate);
}
