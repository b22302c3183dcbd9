/** Turns changes of the store into Docker's events. The last ones are kept for `--since`. */
import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import { isListed, payloadName } from "../../../manager/store/queries/payload-versions.ts";
import type { Change, Store } from "../../../manager/store/store.ts";
import type { Node, PayloadKind, Service } from "../../../shared/cluster/objects.ts";
import type { NodeBackend } from "../request/backend.ts";

/** The number of past events that are kept, as in Docker's Engine. */
const MAX_REMEMBERED_EVENTS = 256;

/** Attributes of an event beside the object's ID. */
type Attributes = Readonly<Record<string, string>>;

/** An event in the JSON of Docker's API. */
export interface ClusterEvent {
  readonly Type: "service" | "node" | "network" | "secret" | "config";
  readonly Action: "create" | "update" | "remove";
  readonly Actor: { readonly ID: string; readonly Attributes: Attributes };
  readonly scope: "swarm";
  /** Seconds since the epoch. */
  readonly time: number;
  readonly timeNano: number;
}

export class ClusterEvents {
  readonly #backend: Pick<NodeBackend, "manager">;
  readonly #clock: Clock;
  readonly #listeners = new Set<(event: ClusterEvent) => void>();
  #remembered: readonly ClusterEvent[] = [];
  #store: Store | undefined;
  #unsubscribe: (() => void) | undefined;

  constructor(backend: Pick<NodeBackend, "manager">, clock: Clock) {
    this.#backend = backend;
    this.#clock = clock;
  }

  /** Subscribes to the node's current store. A node can become a manager, and stop being one, while the API runs. */
  follow(): void {
    const store = this.#backend.manager()?.store;
    if (store === this.#store) return;
    this.#unsubscribe?.();
    this.#store = store;
    this.#unsubscribe = store?.subscribe(({ changes }) => {
      for (const change of changes) this.#publish(change);
    });
  }

  /** The events that are kept, oldest first. */
  remembered(): readonly ClusterEvent[] {
    return this.#remembered;
  }

  /** Calls `listener` with each new event. Returns the function that ends the subscription. */
  subscribe(listener: (event: ClusterEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  stop(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    this.#store = undefined;
  }

  #publish(change: Change): void {
    // A removed object has the time of its last write, not of its removal.
    const removed = change.action === "remove" ? timesOf(this.#clock.now()) : {};
    for (const each of eventsOf(change)) {
      const event = { ...each, ...removed };
      this.#remembered = [...this.#remembered, event].slice(-MAX_REMEMBERED_EVENTS);
      for (const listener of this.#listeners) listener(event);
    }
  }
}

/**
 * The events for a change. Docker's managers allocate a network after they create it, which causes an update event.
 * Clients may wait for that event, so a new network has both.
 */
function eventsOf(change: Change): readonly ClusterEvent[] {
  const event = eventOf(change);
  if (event === undefined) return [];
  if (change.kind !== "network" || change.action !== "create") return [event];
  return [event, { ...event, Action: "update" }];
}

/** Docker's name of the change. Undefined for a change without an event. */
function eventOf(change: Change): ClusterEvent | undefined {
  switch (change.kind) {
    case "service": {
      const old = change.action === "update" ? change.old : undefined;
      const name = change.object.spec.name;
      return message(change, "service", { ...serviceChanges(old, change.object), name });
    }
    case "node": {
      const old = change.action === "update" ? change.old : undefined;
      const name = change.object.spec.name ?? change.object.description?.hostname ?? "";
      return message(change, "node", { ...nodeChanges(old, change.object), name });
    }
    case "network":
      return message(change, change.kind, { name: change.object.spec.name });
    case "secret":
    case "config":
      return payloadEvent(change);
    case "cluster":
    case "task":
    case "attachment":
    case "volume":
      return undefined;
  }
}

/** Events follow the lists: a replaced version is removed, and the current one is created. */
function payloadEvent(change: Extract<Change, { kind: PayloadKind }>): ClusterEvent | undefined {
  const event = message(change, change.kind, { name: payloadName(change.object) });
  const isShown = isListed(change.object);
  if (change.action !== "update" || isListed(change.old) === isShown) {
    return isShown ? event : undefined;
  }
  return { ...event, Action: isShown ? "create" : "remove" };
}

function message(change: Change, type: ClusterEvent["Type"], attributes: Attributes): ClusterEvent {
  const { object, action } = change;
  const at = action === "create" ? object.createdAt : object.updatedAt;
  return {
    Type: type,
    Action: action,
    Actor: { ID: object.id, Attributes: attributes },
    scope: "swarm",
    ...timesOf(Date.parse(at)),
  };
}

function timesOf(milliseconds: number): Pick<ClusterEvent, "time" | "timeNano"> {
  return { time: Math.floor(milliseconds / 1_000), timeNano: milliseconds * 1_000_000 };
}

function serviceChanges(old: Service | undefined, service: Service): Attributes {
  if (old === undefined) return {};
  return {
    ...difference("replicas", replicasOf(old), replicasOf(service)),
    ...difference("image", imageOf(old), imageOf(service)),
    // An update removes the status of the one before. That is no event.
    ...(service.updateStatus === undefined
      ? {}
      : difference("updatestate", old.updateStatus?.state, service.updateStatus.state)),
  };
}

function nodeChanges(old: Node | undefined, node: Node): Attributes {
  if (old === undefined) return {};
  return {
    ...difference("availability", old.spec.availability, node.spec.availability),
    ...difference("role", old.spec.role, node.spec.role),
    ...difference("state", old.status.state, node.status.state),
    ...difference("leader", flag(old), flag(node)),
  };
}

function difference(name: string, before: string | undefined, after: string | undefined) {
  if (before === after) return {};
  return defined({ [`${name}.new`]: after, [`${name}.old`]: before });
}

function replicasOf(service: Service): string | undefined {
  return service.spec.mode.replicated?.replicas.toString();
}

function imageOf(service: Service): string {
  return service.spec.taskTemplate.containerSpec.image;
}

function flag(node: Node): string {
  return String(node.managerStatus?.leader ?? false);
}
