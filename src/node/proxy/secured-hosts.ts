/** The hosts that have a certificate, in a file on the disk. A boot loses their keys, but they must not turn to plain HTTP. */
import { rm } from "node:fs/promises";
import { readIfPresent, replaceFile } from "../../base/disk/files.ts";
import type { Logger } from "../../base/logger.ts";
import type { CertificateFiles } from "./certificate-files.ts";

export class SecuredHosts {
  readonly #path: string;
  readonly #log: Logger;

  constructor(path: string, log: Logger) {
    this.#path = path;
    this.#log = log;
  }

  /** Records the hosts of the certificates. Until a manager has sent those, it returns the hosts that lack their keys. */
  async follow(certificates: CertificateFiles): Promise<readonly string[]> {
    if (!certificates.areKnown) return this.#read();
    await this.write(certificates.hosts);
    return [];
  }

  #read(): readonly string[] {
    return readIfPresent(this.#path)?.match(/.+/g) ?? [];
  }

  /** Replaces the file. A full disk must not stop the proxy. */
  async write(hosts: readonly string[]): Promise<void> {
    const text = hosts.toSorted().join("\n");
    try {
      if (text === this.#read().join("\n")) return;
      await (text === "" ? rm(this.#path) : replaceFile(this.#path, text));
    } catch (error) {
      this.#log.warn("the names with a certificate are not stored", { error });
    }
  }
}
