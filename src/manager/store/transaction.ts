/** One run of a `write` function. Its reads include its own writes. */
import type { Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { Difference } from "./persistent-map.ts";
import type { Replica } from "./replica.ts";
import type {
  Change,
  Draft,
  KeptSnapshot,
  Kind,
  ObjectsByKind,
  Revision,
  StoreEvent,
  Transaction,
} from "./store.ts";

/** Kinds whose spec users write, while the cluster writes the other fields. */
const KINDS_WITH_SPEC_VERSION: ReadonlySet<Kind> = new Set<Kind>(["node", "service", "volume"]);

interface Touched {
  readonly kind: Kind;
  readonly id: string;
  readonly original: ObjectsByKind[Kind] | undefined;
}

export class StoreTransaction implements Transaction {
  readonly nextRevision: Revision;
  readonly #now: string;
  readonly #base: Replica;
  /** Objects written by a user's request, which always get a new version. */
  readonly #written = new Set<string>();
  readonly #touched = new Map<string, Touched>();
  #state: Replica;
  #ended = false;

  constructor(base: Replica, now: string) {
    this.nextRevision = base.revision + 1;
    this.#now = now;
    this.#base = base;
    this.#state = base;
  }

  get revision(): Revision {
    return this.#base.revision;
  }
  get<K extends Kind>(kind: K, id: string): ObjectsByKind[K] | undefined {
    return this.#state.get(kind, id);
  }
  list<K extends Kind>(kind: K): readonly ObjectsByKind[K][] {
    return this.#state.list(kind);
  }
  tasksOfService(serviceID: string): readonly Task[] {
    return this.#state.tasksOfService(serviceID);
  }
  tasksOfNode(nodeID: string): readonly Task[] {
    return this.#state.tasksOfNode(nodeID);
  }

  kept(): KeptSnapshot {
    return this.#state;
  }
  changesSince<K extends Kind>(
    kind: K,
    earlier: KeptSnapshot,
  ): readonly Difference<ObjectsByKind[K]>[] {
    return this.#state.changesSince(kind, earlier);
  }

  put<K extends Kind>(kind: K, draft: Draft<ObjectsByKind[K]>): void {
    this.#put(kind, draft, false);
  }

  putWritten<K extends Kind>(kind: K, draft: Draft<ObjectsByKind[K]>): void {
    this.#put(kind, draft, true);
  }

  #put<K extends Kind>(kind: K, draft: Draft<ObjectsByKind[K]>, isWritten: boolean): void {
    this.#assertOpen();
    // A draft without the meta fields, which are set here.
    const id = draft.id as string;
    const old = this.#state.get(kind, id);
    const version = { index: this.nextRevision };
    const isSpecKept = !isWritten && old !== undefined && hasSameSpec(old, draft);
    const object = {
      ...draft,
      version,
      ...(KINDS_WITH_SPEC_VERSION.has(kind)
        ? { specWrittenIn: isSpecKept ? (old.specWrittenIn ?? old.version) : version }
        : {}),
      createdAt: this.#base.get(kind, id)?.createdAt ?? old?.createdAt ?? this.#now,
      updatedAt: this.#now,
    } as ObjectsByKind[K];
    if (!isWritten && old !== undefined && sameContent(old, object)) return;
    this.#touch(kind, id);
    if (isWritten) this.#written.add(keyOf(kind, id));
    this.#state = this.#state.with(kind, object);
  }

  delete(kind: Kind, id: string): void {
    this.#assertOpen();
    if (this.#state.get(kind, id) === undefined) return;
    this.#touch(kind, id);
    this.#state = this.#state.without(kind, id);
  }

  /** Ends the transaction. Returns its changes and the new replica, or undefined without a change. */
  end(): { readonly event: StoreEvent; readonly replica: Replica } | undefined {
    this.#ended = true;
    const changes: Change[] = [];
    for (const { kind, id, original } of this.#touched.values()) {
      const isWritten = this.#written.has(keyOf(kind, id));
      const change = changeOf(kind, original, this.#state.get(kind, id), isWritten);
      if (change !== undefined) changes.push(change);
    }
    if (changes.length === 0) return undefined;
    // An unchanged object keeps its version, so it has to come from the base.
    const isExact = changes.length === this.#touched.size;
    const replica = isExact
      ? this.#state
      : changes.reduce((each, change) => each.apply(change), this.#base);
    return {
      event: { revision: this.nextRevision, changes },
      replica: replica.atRevision(this.nextRevision),
    };
  }

  #touch(kind: Kind, id: string): void {
    const key = keyOf(kind, id);
    if (this.#touched.has(key)) return;
    this.#touched.set(key, { kind, id, original: this.#base.get(kind, id) });
  }

  #assertOpen(): void {
    if (this.#ended) throw new Error("a store transaction was used after its end");
  }
}

function keyOf(kind: Kind, id: string): string {
  return `${kind}/${id}`;
}

function changeOf(
  kind: Kind,
  original: ObjectsByKind[Kind] | undefined,
  object: ObjectsByKind[Kind] | undefined,
  isWritten: boolean,
): Change | undefined {
  if (object === undefined) {
    if (original === undefined) return undefined;
    return { action: "remove", kind, object: original } as Change;
  }
  if (original === undefined) return { action: "create", kind, object } as Change;
  if (!isWritten && sameContent(original, object)) return undefined;
  return { action: "update", kind, object, old: original } as Change;
}

function hasSameSpec(old: ObjectsByKind[Kind], draft: Draft<ObjectsByKind[Kind]>): boolean {
  return "spec" in old && "spec" in draft && sameValue(old.spec, draft.spec);
}

/** Compares two objects without the fields that the store sets. */
function sameContent(a: ObjectsByKind[Kind], b: ObjectsByKind[Kind]): boolean {
  if (a === b) return true;
  const own = { version: 0, specWrittenIn: 0, updatedAt: "", createdAt: "" };
  return sameValue({ ...a, ...own }, { ...b, ...own });
}
