/** Checks a service's route, and its use of the proxy's ports, against the other services. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import {
  httpRoutesOf,
  keyIn,
  OTHER_NAMES,
  portsOfRoute,
  portsTakenFromProxy,
  routeNames,
} from "../../../shared/cluster/routes/http-labels.ts";
import type { Snapshot } from "../../store/store.ts";
import { rpcError } from "../rpc-errors.ts";

/**
 * Refuses a route that another service has, or may return to by an automatic rollback. `stored`: the service before
 * this write, which keeps what it has.
 */
export function checkRoute(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: Service | undefined,
  mayRollBack: (service: Service) => boolean,
): void {
  const wanted = new Set(namesOf(spec)).difference(new Set(namesOf(stored?.spec)));
  if (wanted.size === 0) return;
  for (const other of snapshot.list("service")) {
    if (other.id === stored?.id) continue;
    const user = `service '${other.spec.name}' (${other.id})`;
    const taken = namesOf(other.spec).find((name) => wanted.has(name));
    if (taken === OTHER_NAMES) {
      throw new InvalidParameterError(
        `label ${LABELS.httpDefault.name}: ${user} is already the default. Remove the label there first`,
      );
    }
    if (taken !== undefined) {
      throw new InvalidParameterError(
        `label ${LABELS.httpHost.name}: ${taken} is already in use by ${user}. Remove it there first, or give one of them another ${LABELS.httpPath.name}`,
      );
    }
    const earlier = namesOf(other.previousSpec).find((name) => wanted.has(name));
    if (earlier !== undefined && mayRollBack(other)) {
      throw new InvalidParameterError(
        `label ${LABELS.httpHost.name}: ${earlier} returns to ${user} if its update is rolled back. Try again when that update has ended`,
      );
    }
  }
}

/** Refuses port 80 or 443 for a service that does not publish it yet, while a route needs that port. */
export function checkProxyPorts(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: Service | undefined,
): void {
  const had = takenPorts(stored?.spec);
  // A new default service publishes the ports itself, until it hands them over.
  const wasDefault = namesOf(stored?.spec).includes(OTHER_NAMES);
  for (const port of takenPorts(spec).filter((one) => !had.includes(one))) {
    const others = snapshot.list("service").filter(({ id }) => id !== stored?.id);
    for (const user of [spec, ...others.map((other) => other.spec)]) {
      const route = httpRoutesOf(user).find((one) => portsOfRoute(one).includes(port));
      if (route === undefined || (route.isDefault && user === spec && !wasDefault)) continue;
      throw rpcError(
        "InvalidArgument",
        `port '${port}' is already in use by the proxy for the label ${keyIn(route, LABELS.httpHost)} of service '${user.name}'. A service with that label needs no published port`,
      );
    }
  }
}

function namesOf(spec: ServiceSpec | undefined): readonly string[] {
  return spec === undefined ? [] : httpRoutesOf(spec).flatMap(routeNames);
}

function takenPorts(spec: ServiceSpec | undefined): readonly number[] {
  return (spec ? portsTakenFromProxy(spec) : []).flatMap(({ publishedPort = [] }) => publishedPort);
}
