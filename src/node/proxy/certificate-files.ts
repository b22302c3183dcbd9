/**
 * The certificates and the thumbprint, as files in memory. HAProxy starts from them, and a daemon that has no manager
 * continues with them. A file's first line has its hosts, and its name is a digest of its content.
 */
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { onceForEach } from "../../base/data/memo.ts";
import { readIfPresent } from "../../base/disk/files.ts";
import { ensureInMemory } from "../../base/disk/memory-directory.ts";
import { certificatesIn } from "../../shared/certificates/pem.ts";
import { isRouteHost } from "../../shared/cluster/labels/http-values.ts";
import { BUFFER_BYTES } from "./haproxy-config.ts";
import { write } from "./memory-file.ts";
import type { ProxyCertificate, ProxyProblem, ProxyTLS } from "./proxy.ts";

export interface CertificateFile extends ProxyCertificate {
  readonly path: string;
}

/** Leaves room for the command and the file's path. */
const PAYLOAD_BYTES_MAX = BUFFER_BYTES - 2_048;
/** A line of a crt-list with this many names of the greatest length fits into a command. */
const HOSTS_PER_FILE = 100;
const PRIVATE_KEY =
  /-----BEGIN (?:RSA |EC )?PRIVATE KEY-----[^-]+-----END (?:RSA |EC )?PRIVATE KEY-----/;

/** The only part of the proxy's directory that is in memory on every host. */
export function keyDirectory(parent: string): string {
  return join(parent, "certificates");
}

export class CertificateFiles {
  readonly #directory: string;
  /** By path. */
  #files = new Map<string, CertificateFile>();
  /** HAProxy's reasons, by path. */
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
      const [hosts = "", ...lines] = readFileSync(path, "utf8").split("\n");
      this.#files.set(path, { path, hosts: hosts.split(" "), pem: lines.join("\n") });
    }
  }

  get thumbprint(): string | undefined {
    return this.#thumbprint;
  }

  /** Those that HAProxy has not refused. */
  get usable(): readonly CertificateFile[] {
    return [...this.#files.values()].filter(({ path }) => !this.#refused.has(path));
  }

  get problems(): readonly ProxyProblem[] {
    const refused = [...this.#refused].map(([path, message]): ProxyProblem => {
      return { kind: "certificate", hosts: this.#files.get(path)?.hosts ?? [], message };
    });
    return [...this.#malformed, ...refused];
  }

  update({ certificates, thumbprint }: ProxyTLS): void {
    const files = new Map<string, CertificateFile>();
    const malformed: ProxyProblem[] = [];
    for (const certificate of certificates) {
      const made = this.#filesOf(certificate);
      if (typeof made !== "string") for (const file of made) files.set(file.path, file);
      else malformed.push({ kind: "certificate", hosts: certificate.hosts, message: made });
    }
    for (const { path, hosts, pem } of files.values()) {
      if (!this.#files.has(path)) write(path, `${hosts.join(" ")}\n${pem}`);
    }
    for (const path of this.#files.keys()) {
      if (files.has(path)) continue;
      rmSync(path, { force: true });
      this.#refused.delete(path);
    }
    this.#files = files;
    this.#malformed = malformed;
    const valid = /^[\w-]{1,128}$/.test(thumbprint ?? "") ? thumbprint : undefined;
    if (valid !== this.#thumbprint) write(join(this.#directory, "thumbprint"), valid ?? "");
    this.#thumbprint = valid;
  }

  refuse({ path }: CertificateFile, reason: string): void {
    this.#refused.set(path, reason);
    rmSync(path, { force: true });
  }

  /** A text is the reason why the certificate cannot be used. */
  readonly #filesOf = onceForEach((given: ProxyCertificate): CertificateFile[] | string => {
    const chain = certificatesIn(given.pem);
    const key = PRIVATE_KEY.exec(given.pem)?.[0];
    if (chain.length === 0 || key === undefined) return "expected a certificate and its key as PEM";
    // An empty line would end the payload, and HAProxy would read the rest as commands.
    const lines = [...chain, key].flatMap((block) => block.split("\n")).map((line) => line.trim());
    const pem = `${lines.filter((line) => line !== "").join("\n")}\n`;
    if (!/^[\w+/= \n-]+$/.test(pem)) return "the PEM text is damaged";
    if (pem.length > PAYLOAD_BYTES_MAX) return `it is larger than ${PAYLOAD_BYTES_MAX} bytes`;
    if (!given.hosts.every(isRouteHost)) return "invalid host name";
    return Array.from({ length: Math.ceil(given.hosts.length / HOSTS_PER_FILE) }, (_, at) => {
      const hosts = given.hosts.slice(at * HOSTS_PER_FILE, (at + 1) * HOSTS_PER_FILE);
      const digest = createHash("sha256")
        .update(`${hosts.join(" ")}\n${pem}`)
        .digest("hex");
      return { path: join(this.#directory, `${digest.slice(0, 32)}.pem`), hosts, pem };
    });
  });
}

/** Its line in a crt-list. The hosts replace the names in the certificate, which may include those of other services. */
export function listEntry({ path, hosts }: CertificateFile): string {
  return `${path} ${hosts.join(" ")}`;
}
