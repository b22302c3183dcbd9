/**
 * Marks services without a serving task whose next task is about to start: the last task was stopped first, or was
 * ended with its Engine. New connections wait until the next task serves. Clients of a service that never served, or
 * whose task the managers know as failed, are refused.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import type { Mesh, MeshNetwork, MeshService } from "../../../shared/mesh/mesh.ts";
import { usesLastResort } from "../../../shared/mesh/mesh.ts";
import {
  AWAITED_MS_MAX,
  INTERRUPTED_MS_MAX,
  ROUTE_AWAITED_MS_MAX,
} from "../../../shared/mesh/stop-limits.ts";
import { correctedStateOf, type EndpointOverrides } from "./corrected-mesh.ts";

/** A task's end may be announced before managers say whether a successor follows. Its clients wait this long for that. */
const UNDECIDED_MS_MAX = 10_000;

interface Succession {
  /** Whether managers know that the task has stopped serving. */
  readonly isDecided: boolean;
  /** Fires at the end of the wait. */
  readonly timer: Timer;
  hasExpired: boolean;
}

export class AwaitedServices {
  readonly #clock: Clock;
  readonly #onExpiry: () => void;
  #successions: ReadonlyMap<string, Succession> = new Map();
  #awaited: ReadonlySet<string> = new Set();
  /** A new daemon does not know whether a starting task has had a predecessor. Clients may be waiting for it already. */
  #isFirstMesh = true;

  /** `onExpiry`: a service is not awaited any more, so `mark` gives another result. */
  constructor(clock: Clock, onExpiry: () => void) {
    this.#clock = clock;
    this.#onExpiry = onExpiry;
  }

  /** Marks the awaited services. Returns the same mesh if there are none. */
  mark(corrected: Mesh, received: Mesh, overrides: EndpointOverrides): Mesh {
    const now = new Map<string, Succession>();
    // The ingress network comes first, and only it has a service's route.
    for (const service of withSuccessor(received)) {
      const { serviceID, interrupted } = service;
      const states = service.endpoints.map((endpoint) => correctedStateOf(endpoint, overrides));
      if (states.includes("live") || !(interrupted || states.includes("starting"))) continue;
      const known = now.get(serviceID) ?? this.#successions.get(serviceID);
      const hasPredecessor = interrupted || states.includes("draining") || this.#isFirstMesh;
      if (known?.isDecided) now.set(serviceID, known);
      else if (hasPredecessor) now.set(serviceID, this.#begin(service, true));
    }
    for (const service of justEnded(received, overrides, this.#successions)) {
      const { serviceID } = service;
      if (!now.has(serviceID))
        now.set(serviceID, this.#successions.get(serviceID) ?? this.#begin(service, false));
    }
    this.#isFirstMesh = false;
    for (const [id, { timer }] of this.#successions)
      if (now.get(id)?.timer !== timer) timer.cancel();
    this.#successions = now;
    const awaited = [...now].filter(([, { hasExpired }]) => !hasExpired).map(([id]) => id);
    const isSame = awaited.length === this.#awaited.size && awaited.every(this.#isAwaited);
    if (!isSame) this.#awaited = new Set(awaited);
    if (awaited.length === 0) return corrected;
    return { ...corrected, networks: corrected.networks.map(markedIn(this.#awaited)) };
  }

  stop(): void {
    for (const { timer } of this.#successions.values()) timer.cancel();
  }

  readonly #isAwaited = (serviceID: string): boolean => this.#awaited.has(serviceID);

  #begin(service: MeshService, isDecided: boolean): Succession {
    const { serviceID } = service;
    const waitMs = isDecided ? waitMsOf(service) : UNDECIDED_MS_MAX;
    const timer = this.#clock.timer("awaited service", waitMs, () => {
      const succession = this.#successions.get(serviceID);
      if (succession !== undefined) succession.hasExpired = true;
      this.#onExpiry();
    });
    return { timer, isDecided, hasExpired: false };
  }
}

function waitMsOf({ routes, interrupted }: MeshService): number {
  if (routes !== undefined) return ROUTE_AWAITED_MS_MAX;
  return interrupted ? INTERRUPTED_MS_MAX : AWAITED_MS_MAX;
}

/**
 * Services whose last task, or its successor, has ended according to the nodes. The managers' mesh does not show that yet.
 */
function justEnded(
  { networks }: Mesh,
  overrides: EndpointOverrides,
  successions: ReadonlyMap<string, Succession>,
): readonly MeshService[] {
  const hasStoppedServing = (taskID: string) => {
    const { state, isLost } = overrides.get(taskID) ?? {};
    return state === "draining" || (state === "gone" && isLost !== true);
  };
  if (![...overrides.keys()].some(hasStoppedServing)) return [];
  return networks
    .flatMap(({ services }) => services)
    .filter(({ serviceID, endpoints }) => {
      if (endpoints.some((endpoint) => correctedStateOf(endpoint, overrides) === "live"))
        return false;
      const hasPredecessor =
        successions.has(serviceID) || endpoints.some(({ state }) => state === "draining");
      return endpoints.some(
        ({ taskID, state, suspect }) =>
          hasStoppedServing(taskID) &&
          (state === "live" || suspect || (state === "starting" && hasPredecessor)),
      );
    });
}

/** Searched once in each mesh, since few services have a starting task. */
const withSuccessor = onceForEach(({ networks }: Mesh) =>
  networks
    .flatMap(({ services }) => services)
    .filter(
      ({ endpoints, interrupted }) =>
        interrupted || endpoints.some(({ state }) => state === "starting"),
    ),
);

const markedIn = onceForEach((awaited: ReadonlySet<string>) =>
  onceForEach((network: MeshNetwork): MeshNetwork => {
    if (!network.services.some(({ serviceID }) => awaited.has(serviceID))) return network;
    const services = network.services.map((service) =>
      awaited.has(service.serviceID) && !usesLastResort(service)
        ? { ...service, awaited: true as const }
        : service,
    );
    return { ...network, services };
  }),
);
