/** The file `<data-dir>/node.json`, with the node's identity and role across restarts. It contains no secrets. */
import { dirname, join } from "node:path";
import * as v from "valibot";
import {
  type FileFormat,
  formatFields,
  NewerFormatError,
  readFormatted,
} from "../../base/disk/file-format.ts";
import {
  makePrivateDirectory,
  readIfPresent,
  removeFile,
  writeFileAtomic,
} from "../../base/disk/files.ts";
import { SystemError } from "../../base/errors.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";

const FORMAT: FileFormat = { current: 1, since: "0.1.0", migrations: [] };

const texts = v.pipe(v.array(v.string()), v.readonly());
const savedState = v.object({
  nodeID: v.string(),
  role: v.picklist(["worker", "manager"]),
  /** `address:port` of the managers, in the order in which the node tries them. */
  managers: texts,
  /** `address:port` that a manager listens on. */
  listenAddr: v.string(),
  /**
   * `address:port` at which the others reach this node. Empty on a worker whose user named none. The managers then use
   * the address of its connection.
   */
  advertiseAddr: v.string(),
  /**
   * The interface that has `advertiseAddr`. If the interface gets a new address, the node advertises that. Absent for
   * an address that no interface of this host has.
   */
  advertiseInterface: v.exactOptional(v.string()),
  /** Whether `advertiseAddr` has a network's prefix on that interface, and not /32 or /128. */
  advertiseHasNetwork: v.exactOptional(v.boolean()),
  /** Addresses that the interface has had beside `advertiseAddr`. The node does not take them for its own. */
  floatingAddrs: v.exactOptional(texts),
  /** The address of the node's tunnels, if the user named one. Otherwise they use the node's main address. */
  dataPathAddr: v.exactOptional(v.string()),
  /** The interface that has had `dataPathAddr`. Absent for an address that a router translates to this host. */
  dataPathInterface: v.exactOptional(v.string()),
});
export type SavedState = Readonly<v.InferOutput<typeof savedState>>;

export const RESET_ADVICE =
  "'weft reset --force' takes this host out of its cluster: it deletes the host's tasks and, on a manager, " +
  "the cluster with its services, networks, secrets and configs";

export function noClusterMessage(dataDir: string): string {
  return (
    `the store in ${storeDirectory(dataDir)} has no cluster: run 'weft repair', which takes it from the newest automatic copy, ` +
    "or restore the directory from a backup"
  );
}

/** The number of managers' addresses that a node stores. A cluster has three or five managers. */
const MANAGERS_MAX = 16;

/**
 * Combines managers' addresses. Advertised ones come first. Addresses that worked stay, because the advertised ones may
 * not be reachable from here.
 */
export function rememberedManagers(
  advertised: readonly string[],
  known: readonly string[],
): readonly string[] {
  return [...new Set([...advertised, ...known])].slice(0, MANAGERS_MAX);
}

export class SavedStateFile {
  readonly #path: string;

  constructor(dataDir: string) {
    this.#path = join(dataDir, "node.json");
  }

  /** Undefined if this node is in no cluster. */
  read(): SavedState | undefined {
    const text = readIfPresent(this.#path);
    return text === undefined ? undefined : decodeSavedState(text, this.#path);
  }

  write(state: SavedState): void {
    makePrivateDirectory(dirname(this.#path));
    writeFileAtomic(
      this.#path,
      `${JSON.stringify({ ...formatFields(FORMAT), ...state }, undefined, 2)}\n`,
    );
  }

  remove(): void {
    removeFile(this.#path);
  }
}

function decodeSavedState(text: string, path: string): SavedState {
  try {
    const { format: _format, needs: _needs, ...value } = readFormatted(path, text, FORMAT);
    if (v.is(savedState, value)) return value;
  } catch (error) {
    if (error instanceof NewerFormatError) throw error;
    // The message below says how to repair it.
  }
  throw new SystemError(
    `${path} is damaged: restore it. On a cluster's only manager, you can also delete that file, start weft daemon and run ` +
      `'docker swarm init --force-new-cluster', which rebuilds it from the store. ${RESET_ADVICE}`,
  );
}
