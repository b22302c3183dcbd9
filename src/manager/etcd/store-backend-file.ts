/**
 * The file `<data-dir>/store/engine.json`, which exists while the cluster's store is in etcd. Writing it completes the
 * move from SQLite, and removing it completes the move back. It also has the managers' addresses and the store's
 * lineage, which a manager needs before it can read its store.
 */
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import * as v from "valibot";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import {
  makePrivateDirectory,
  readIfPresent,
  removeFile,
  writeFileAtomic,
} from "../../base/disk/files.ts";
import { SystemError } from "../../base/errors.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import type { Lineage } from "../store/queries/lineage.ts";
import type { Change, Snapshot } from "../store/store.ts";

const FORMAT: FileFormat = { current: 1, since: "0.2.0", migrations: [] };

/** The directory of etcd's data. `storeDir` is the directory of the cluster's store. */
export function etcdDirectory(storeDir: string): string {
  return join(storeDir, "etcd");
}

/** Whether etcd can start with its data. A member that did not find the others at its first start has only a part. */
export function hasEtcdData(directory: string): boolean {
  return existsSync(join(directory, "member", "wal"));
}

/** `address:port` by node ID. */
export type ManagerAddresses = Readonly<Record<string, string>>;

const inEtcd = v.object({ engine: v.literal("etcd"), managers: v.record(v.string(), v.string()) });
const withLineage = v.object({
  lineage: v.object({ generation: v.number(), growths: v.number() }),
});

export class StoreBackendFile {
  readonly #path: string;

  /** `storeDir` is the directory of the cluster's store. */
  constructor(storeDir: string) {
    this.#path = join(storeDir, "engine.json");
  }

  /** The managers' addresses. Undefined if the store is in SQLite. Throws NewerFormatError for a later version's file. */
  read(): ManagerAddresses | undefined {
    const text = readIfPresent(this.#path);
    if (text === undefined) return undefined;
    const content = parse(this.#path, text);
    if (v.is(inEtcd, content)) return content.managers;
    throw new SystemError(`${this.#path} is damaged: restore it from a backup`);
  }

  /** Undefined until this manager has read the store once. */
  readLineage(): Lineage | undefined {
    const content = parse(this.#path, readIfPresent(this.#path) ?? "");
    return v.is(withLineage, content) ? content.lineage : undefined;
  }

  write(managers: ManagerAddresses, lineage?: Lineage): void {
    makePrivateDirectory(dirname(this.#path));
    const content = { ...formatFields(FORMAT), engine: "etcd", managers, lineage };
    writeFileAtomic(this.#path, `${JSON.stringify(content, undefined, 2)}\n`);
  }

  /** Completes the move to SQLite. */
  remove(): void {
    removeFile(this.#path);
  }
}

/** An empty object for a text that is no JSON object. */
function parse(path: string, text: string): Readonly<Record<string, unknown>> {
  try {
    return readFormatted(path, text, FORMAT);
  } catch (error) {
    if (error instanceof SyntaxError) return {};
    throw error;
  }
}

/** The managers that have an etcd member, or are about to get one. */
export function managersOf(snapshot: Snapshot): ManagerAddresses {
  const managers = snapshot
    .list("node")
    .flatMap(({ id, managerStatus }) =>
      managerStatus === undefined ? [] : [[id, managerStatus.addr] as const],
    );
  return Object.fromEntries(managers.sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** Whether a manager's node has changed, or one that was a manager. A thousand workers cause most changes of nodes. */
export function concernsManagers(changes: readonly Change[]): boolean {
  const isManager = ({ spec, managerStatus }: Node) =>
    spec.role === "manager" || managerStatus !== undefined;
  return changes.some(
    (change) =>
      change.kind === "node" &&
      (isManager(change.object) || (change.action === "update" && isManager(change.old))),
  );
}
