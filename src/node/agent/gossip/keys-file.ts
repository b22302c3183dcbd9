/**
 * The gossip's last keys, in memory only. A daemon that starts without a manager continues with them. A host that boots
 * asks a manager.
 */
import { readFile, rm } from "node:fs/promises";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { replaceFile } from "../../../base/disk/files.ts";
import type { Logger } from "../../../base/logger.ts";
import { Serial } from "../../../base/serial.ts";
import { KEY_LENGTHS } from "../../gossip/keyring.ts";

const FORMAT: FileFormat = { current: 1, since: "0.1.0", migrations: [] };

/** On a tmpfs, like the tasks' secrets. */
export const GOSSIP_KEYS_FILE = "/run/weft/gossip-keys.json";

export class GossipKeysFile {
  readonly #nodeID: string;
  readonly #path: string;
  readonly #log: Logger;
  readonly #changes = new Serial();

  /** `nodeID`: keys of another membership are ignored. */
  constructor(init: { nodeID: string; path: string; log: Logger }) {
    this.#nodeID = init.nodeID;
    this.#path = init.path;
    this.#log = init.log;
  }

  /** The first one encrypts. None if there is no file of this membership. */
  async read(): Promise<readonly Uint8Array[]> {
    try {
      const text = await readFile(this.#path, "utf8");
      const { nodeID, keys } = readFormatted(this.#path, text, FORMAT);
      if (nodeID !== this.#nodeID || !Array.isArray(keys)) return [];
      return keys
        .map((key) => Buffer.from(String(key), "base64"))
        .filter(({ length }) => KEY_LENGTHS.includes(length));
    } catch (error) {
      const isAbsent = (error as NodeJS.ErrnoException).code === "ENOENT";
      if (!isAbsent) this.#log.warn("the gossip's keys cannot be read", { error });
      return [];
    }
  }

  /** Never rejects: without the file a manager sends the keys again. */
  write(keys: readonly Uint8Array[]): Promise<void> {
    const text = JSON.stringify({
      ...formatFields(FORMAT),
      nodeID: this.#nodeID,
      keys: keys.map((key) => Buffer.from(key).toString("base64")),
    });
    return this.#next(() => replaceFile(this.#path, text));
  }

  /** The node has left the cluster. */
  forget(): Promise<void> {
    return this.#next(() => rm(this.#path, { force: true }));
  }

  #next(work: () => Promise<void>): Promise<void> {
    return this.#changes.run(work).catch((error: unknown) => {
      this.#log.warn("the gossip's keys are not kept", { error });
    });
  }
}
