/** The keeper's state on disk. A crash leaves either the old state or the new one. */
import { rename } from "node:fs/promises";
import { JournaledFile } from "../../base/disk/journaled-file.ts";
import type { Logger } from "../../base/logger.ts";
import { decodeState, EMPTY_STATE, encodeState, type KeeperState } from "./keeper-state.ts";

export class StateFile {
  readonly #file: JournaledFile;
  readonly #log: Logger;

  constructor(path: string, log: Logger) {
    this.#file = new JournaledFile(path);
    this.#log = log;
  }

  /**
   * Loads the last saved state, or an empty one. An unreadable file is set aside and logged. Starting without it
   * is better than not answering the Engine.
   */
  async load(): Promise<KeeperState> {
    const [{ path }, log] = [this.#file, this.#log];
    let text: string;
    try {
      text = await this.#file.read();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return EMPTY_STATE;
      throw error;
    }
    try {
      return decodeState(text, path, (error) => {
        log.warn("a part of the keeper's state cannot be read and is left out", { path, error });
      });
    } catch (error) {
      const aside = `${path}.unreadable`;
      await rename(path, aside);
      log.error("the keeper's state cannot be read and was set aside", { aside, error });
      return EMPTY_STATE;
    }
  }

  /** The state is durable when this resolves. Rejects with DiskRefusedError if the disk is full or read-only. */
  async save(state: KeeperState): Promise<void> {
    await this.#file.write(encodeState(state));
  }
}
