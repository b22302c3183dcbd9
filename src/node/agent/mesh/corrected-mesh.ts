/** The managers' mesh, corrected by the nodes' own announcements. Pure. Unchanged parts are the same objects as before. */
import { present } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type {
  EndpointState,
  Mesh,
  MeshEndpoint,
  MeshNetwork,
  MeshService,
  PublishedTask,
} from "../../../shared/mesh/mesh.ts";
import type { AnnouncedState, EndpointPort } from "../../gossip/endpoint-announcements.ts";

/** An announcement that replaces the managers' state of an endpoint. */
export interface EndpointOverride {
  /**
   * `ready` makes an endpoint live that managers still know as starting. Later states from managers take precedence.
   * `suspect` is this node's own finding about an unreachable or hung node.
   */
  readonly state: AnnouncedState | "suspect";
  /** It is gone because a suspicion has expired. Its clients have waited already. */
  readonly isLost?: true;
  /** The host-mode ports of a ready task. */
  readonly ports?: readonly EndpointPort[];
  /** Target ports that a ready task also serves over IPv6. */
  readonly ipv6Ports?: readonly string[];
}

export type EndpointOverrides = ReadonlyMap<string, EndpointOverride>;

export function correctedMesh(mesh: Mesh, overrides: EndpointOverrides): Mesh {
  const networks = mesh.networks.map(networkBy(overrides));
  return networks.every((network, at) => network === mesh.networks[at])
    ? mesh
    : { ...mesh, networks };
}

/** The fact `announced`, with this node's `silent` tasks as draining. */
export function overridesIn(facts: {
  readonly announced: EndpointOverrides;
  readonly silent: ReadonlySet<string>;
}): EndpointOverrides {
  const { announced, silent } = facts;
  return silent.size === 0 ? announced : withSilent(announced)(silent);
}

const withSilent = onceForEach((announced: EndpointOverrides) =>
  onceForEach((silent: ReadonlySet<string>): EndpointOverrides => {
    const draining = Array.from(silent, (id): [string, EndpointOverride] => [
      id,
      { state: "draining" },
    ]);
    return new Map([...announced, ...draining]);
  }),
);

/** The endpoint's present state, before suspects serve as a last resort. Undefined if it is gone. */
export function correctedStateOf(
  { taskID, state }: Pick<MeshEndpoint, "taskID" | "state">,
  overrides: EndpointOverrides,
): EndpointState | undefined {
  const announced = overrides.get(taskID)?.state;
  if (announced === "gone") return undefined;
  if (announced === "draining" || announced === "suspect") return "draining";
  return announced === "ready" && state === "starting" ? "live" : state;
}

const networkBy = onceForEach((overrides: EndpointOverrides) => {
  const serviceBy = onceForEach((service: MeshService) => correctedService(service, overrides));
  return onceForEach((network: MeshNetwork): MeshNetwork => {
    const services = network.services.map(serviceBy);
    const containers = withSuspects(correctedEndpoints(network.containers, overrides), true);
    const isSame =
      containers === network.containers &&
      services.every((service, at) => service === network.services[at]);
    return isSame ? network : { ...network, services, containers };
  });
});

/** Returns the same service if there are no announcements about it. */
function correctedService(service: MeshService, overrides: EndpointOverrides): MeshService {
  const corrected = correctedEndpoints(service.endpoints, overrides);
  const endpoints = withSuspects(corrected, !corrected.some(({ state }) => state === "live"));
  const isHidden = ({ taskID }: PublishedTask) =>
    (overrides.get(taskID)?.state ?? "ready") !== "ready";
  const { published = [], ...rest } = service;
  if (endpoints === service.endpoints && !published.some(isHidden)) return service;
  const named = [
    ...published.filter((task) => !isHidden(task)),
    ...service.endpoints.flatMap((endpoint) => announcedPorts(endpoint, overrides)),
  ];
  return { ...rest, endpoints, ...present({ published: named }) };
}

/** Returns the same list if there are no announcements about its endpoints. */
function correctedEndpoints(
  endpoints: readonly MeshEndpoint[],
  overrides: EndpointOverrides,
): readonly MeshEndpoint[] {
  if (!endpoints.some(({ taskID }) => overrides.has(taskID))) return endpoints;
  return endpoints.flatMap((endpoint) => {
    const state = correctedStateOf(endpoint, overrides);
    if (state === undefined) return [];
    const announced = overrides.get(endpoint.taskID);
    const { ipv6Ports } = endpoint.state === "starting" ? (announced ?? {}) : {};
    // The endpoint stopped listening, is unhealthy or is out of reach. It does not drain on purpose.
    const silent = announced?.state === "draining";
    const suspect = announced?.state === "suspect" && endpoint.state !== "draining";
    return [{ ...endpoint, state, ...present({ ipv6Ports, silent, suspect }) }];
  });
}

/** A suspicion never hides an endpoint without a substitute. Returns the same list if it has no suspects. */
function withSuspects(
  endpoints: readonly MeshEndpoint[],
  areNeeded: boolean,
): readonly MeshEndpoint[] {
  if (!endpoints.some(({ suspect }) => suspect)) return endpoints;
  return endpoints.map((endpoint) => {
    if (endpoint.suspect !== true || endpoint.silent === true) return endpoint;
    return areNeeded ? { ...endpoint, state: "live" } : { ...endpoint, silent: true };
  });
}

/** The announced host-mode ports of a ready task that managers still know as starting. */
function announcedPorts(
  { taskID, state, nodeIndex }: MeshEndpoint,
  overrides: EndpointOverrides,
): readonly PublishedTask[] {
  const reported = overrides.get(taskID);
  if (state !== "starting" || reported?.state !== "ready") return [];
  return (reported.ports ?? []).map((port) => ({ taskID, ...port, nodeIndex }));
}
