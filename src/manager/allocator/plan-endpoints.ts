/** Plans the endpoints of services: their ports and virtual IPs. */

import { messageWithPlace } from "../../base/error-place.ts";
import { CHANGES_PER_PASS, OBJECTS_PER_PASS_MIN } from "../../base/time-budget.ts";
import type { Service } from "../../shared/cluster/objects.ts";
import { weightOf } from "../store/batches.ts";
import type { Snapshot } from "../store/store.ts";
import type { BacklogView, Progress, Refusal } from "./backlog.ts";
import { allocateEndpoint, type EndpointResult, isEndpointCurrent } from "./endpoints.ts";
import type { NetworkPools } from "./network-pools.ts";
import type { PortSpace } from "./ports.ts";
import type { Problems } from "./problems.ts";

export interface ServiceEndpoint {
  /** Whether the service itself has changed, and not only a network. */
  readonly isChanged: boolean;
  readonly service: Service;
  readonly result: EndpointResult;
}

/** Endpoints of the services that have changed or still lack something. */
export type EndpointsByService = ReadonlyMap<string, ServiceEndpoint>;

export function planEndpoints(
  snapshot: Snapshot,
  pools: NetworkPools,
  ports: PortSpace,
  init: {
    readonly backlog: BacklogView;
    readonly isOutOfTime: () => boolean;
    readonly problems: Problems;
  },
): { readonly endpoints: EndpointsByService; readonly examined: Progress["services"] } {
  const { backlog, isOutOfTime, problems } = init;
  const endpoints = new Map<string, ServiceEndpoint>();
  const examined = new Map<string, "current" | "allocated" | Refusal>();
  const services = [...backlog.servicesToCheck.keys()].flatMap(
    (id) => snapshot.get("service", id) ?? [],
  );
  let room = CHANGES_PER_PASS;
  // Older services are served first.
  for (const service of services.sort((a, b) => a.version.index - b.version.index)) {
    if (room <= 0 || (endpoints.size >= OBJECTS_PER_PASS_MIN && isOutOfTime())) break;
    const { endpoint } = service;
    const isChanged = backlog.servicesToCheck.get(service.id) === true;
    examined.set(service.id, "allocated");
    const result = orRefusal((): EndpointResult => {
      const isCurrent = isEndpointCurrent(snapshot, service) && !ports.hasNeedlessNumber(service);
      if (endpoint === undefined || !isCurrent) {
        return allocateEndpoint(snapshot, service, pools, ports);
      }
      examined.set(service.id, "current");
      return { kind: "endpoint", endpoint };
    });
    if (result.kind === "refused") {
      const { reason } = result;
      const problem = `${nameOf(service)}: ${reason}`;
      problems.add(nameOf(service), reason);
      examined.set(service.id, { reason, problem });
    }
    if (result.kind === "endpoint" && result.endpoint !== endpoint) {
      room -= weightOf([{ ...service, endpoint: result.endpoint }]);
    }
    endpoints.set(service.id, { service, result, isChanged });
  }
  return { endpoints, examined };
}

/** A damaged service may have no spec. */
export function nameOf({ id, spec }: Partial<Pick<Service, "spec">> & Pick<Service, "id">): string {
  return `service ${spec?.name ?? id}`;
}

/** Returns the reason for a failure instead of throwing, so that the other objects are still planned. */
export function orRefusal<T>(
  work: () => T,
): T | { readonly kind: "refused"; readonly reason: string } {
  try {
    return work();
  } catch (error) {
    return { kind: "refused", reason: `cannot be allocated: ${messageWithPlace(error)}` };
  }
}
