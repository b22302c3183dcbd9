/**
 * The certificates and the thumbprint, as files in memory. HAProxy starts from them, and a daemon that has no manager
 * continues with them. A file's first line has its hosts, and its name is a digest of its content.
 */
import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { onceForEach } from "../../base/data/memo.ts";
import { readIfPresent } from "../../base/disk/files.ts";
import { ensureInMemory } from "../../base/disk/memory-directory.ts";
import { certificatesIn } from "../../shared/certificates/pem.ts";
import { isRouteHost } from "../../shared/cluster/labels/http-values.ts";
import { type CertificateFile, layOut } from "./certificate-layout.ts";
import { BUFFER_BYTES } from "./haproxy-config.ts";
import { write } from "./memory-file.ts";
import type { ProxyCertificate, ProxyProblem, ProxyTLS } from "./proxy.ts";

/** Leaves room for the command and the file's path. */
const PAYLOAD_BYTES_MAX = BUFFER_BYTES - 2_048;
const PRIVATE_KEY =
  /-----BEGIN (?:RSA |EC )?PRIVATE KEY-----[^-]+-----END (?:RSA |EC )?PRIVATE KEY-----/;

/** The only part of the proxy's directory that is in memory on every host. */
export function keyDirectory(parent: string): string {
  return join(parent, "certificates");
}

/** False from a boot until a manager has sent the certificates. */
export function hasReceivedKeys(parent: string): boolean {
  return existsSync(join(keyDirectory(parent), "thumbprint"));
}

export class CertificateFiles {
  readonly #directory: string;
  /** By path. */
  #files = new Map<string, CertificateFile>();
  /** The PEM texts by host: from the manager, and of the files before that. */
  #wanted: ReadonlyMap<string, string | undefined>;
  #earlier: ReadonlyMap<string, string> = new Map();
  #given: ProxyTLS | undefined;
  /** HAProxy's reasons, by PEM text. */
  readonly #refused = new Map<string, string>();
  #malformed: readonly ProxyProblem[] = [];
  #thumbprint: string | undefined;

  static async open(parent: string): Promise<CertificateFiles> {
    await ensureInMemory(keyDirectory(parent));
    return new CertificateFiles(keyDirectory(parent));
  }

  private constructor(directory: string) {
    this.#directory = directory;
    this.#thumbprint = readIfPresent(join(this.#directory, "thumbprint")) || undefined;
    for (const name of readdirSync(this.#directory).filter((file) => file.endsWith(".pem"))) {
      const path = join(this.#directory, name);
      const [filters = "", ...lines] = readFileSync(path, "utf8").split("\n");
      const hosts = filters.split(" ").filter((filter) => !filter.startsWith("!"));
      this.#files.set(path, { path, hosts, filters, pem: lines.join("\n") });
    }
    this.#wanted = this.#byHost();
  }

  /** A manager has sent the certificates, or the last daemon has left some. */
  get areKnown(): boolean {
    return this.#given !== undefined || this.#files.size > 0;
  }

  get thumbprint(): string | undefined {
    return this.#thumbprint;
  }

  /** Those that HAProxy has not refused. */
  get usable(): readonly CertificateFile[] {
    return [...this.#files.values()];
  }

  /** The hosts of the usable certificates. */
  get hosts(): readonly string[] {
    return this.usable.flatMap((file) => file.hosts);
  }

  get problems(): readonly ProxyProblem[] {
    const refused = [...this.#refused].map(([pem, message]): ProxyProblem => {
      const hosts = [...this.#wanted.keys()].filter((host) => this.#wanted.get(host) === pem);
      return { kind: "certificate", hosts, message };
    });
    return [...this.#malformed, ...refused];
  }

  update(given: ProxyTLS): void {
    if (given === this.#given) return;
    const { certificates, thumbprint } = given;
    const wanted = new Map<string, string | undefined>();
    this.#malformed = certificates.flatMap((certificate) => {
      const { hosts } = certificate;
      const checked = checkedCertificate(certificate);
      const isMalformed = typeof checked === "string";
      for (const host of hosts) wanted.set(host, isMalformed ? undefined : checked.pem);
      return isMalformed ? { kind: "certificate", hosts, message: checked } : [];
    });
    const texts = new Set(wanted.values());
    for (const pem of this.#refused.keys()) if (!texts.has(pem)) this.#refused.delete(pem);
    this.#earlier = this.#byHost();
    this.#wanted = wanted;
    this.#writeFiles();
    const valid = /^[\w-]{1,128}$/.test(thumbprint ?? "") ? thumbprint : undefined;
    write(join(this.#directory, "thumbprint"), valid ?? "");
    this.#thumbprint = valid;
    this.#given = given;
  }

  /** Its hosts return to their earlier certificates. */
  refuse({ pem }: CertificateFile, reason: string): void {
    this.#refused.set(pem, reason);
    this.#writeFiles();
  }

  #byHost(): ReadonlyMap<string, string> {
    return new Map(this.usable.flatMap(({ hosts, pem }) => hosts.map((host) => [host, pem])));
  }

  #writeFiles(): void {
    const served = new Map<string, string>();
    for (const [host, wanted] of this.#wanted) {
      const pem = [wanted, this.#earlier.get(host)].find(
        (each) => each && !this.#refused.has(each),
      );
      if (pem !== undefined) served.set(host, pem);
    }
    const files = new Map(layOut(this.#directory, served).map((file) => [file.path, file]));
    for (const { path, filters, pem } of files.values()) {
      if (!this.#files.has(path)) write(path, `${filters}\n${pem}`);
    }
    for (const path of this.#files.keys()) if (!files.has(path)) rmSync(path, { force: true });
    this.#files = files;
  }
}

/** A text is the reason why the certificate cannot be used. */
const checkedCertificate = onceForEach((given: ProxyCertificate): ProxyCertificate | string => {
  const chain = certificatesIn(given.pem);
  const key = PRIVATE_KEY.exec(given.pem)?.[0];
  if (chain.length === 0 || key === undefined) return "expected a certificate and its key as PEM";
  // An empty line would end the payload, and HAProxy would read the rest as commands.
  const lines = [...chain, key].flatMap((block) => block.split("\n")).map((line) => line.trim());
  const pem = `${lines.filter((line) => line !== "").join("\n")}\n`;
  if (!/^[\w+/= \n-]+$/.test(pem)) return "the PEM text is damaged";
  if (pem.length > PAYLOAD_BYTES_MAX) return `it is larger than ${PAYLOAD_BYTES_MAX} bytes`;
  if (!given.hosts.every(isRouteHost)) return "invalid host name";
  return { ...given, pem };
});
