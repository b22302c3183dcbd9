/**
 * The node's key, its certificate and the trusted roots, as files in `<data-dir>/certificates` with Docker's names.
 * Only this module writes them.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { isSealed, type SealingKey, sealedWith } from "../../base/data/sealing-key.ts";
import {
  makePrivateDirectory,
  moveFile,
  removeFile,
  writeFileAtomic,
} from "../../base/disk/files.ts";
import { InvalidParameterError, SystemError } from "../../base/errors.ts";
import type { TLSInfo } from "../cluster/objects.ts";
import { identityOfCertificate, type NodeIdentity } from "./identity.ts";
import { certificatesIn } from "./pem.ts";
import { tlsInfoOf } from "./tls-info.ts";

const ROOT_FILE = "swarm-root-ca.crt";
const CERTIFICATE_FILE = "swarm-node.crt";
export const KEY_FILE = "swarm-node.key";
/** The renewed key until it replaces the old one. After a crash in between, `load` completes the renewal. */
const NEXT_KEY_FILE = "swarm-node.key.next";
/** The name of the private key while it is encrypted. */
const SEALED_NAME = "node-key";

export interface CertificateMaterial {
  /** PKCS#8, PEM. */
  readonly key: string;
  /** PEM. During a rotation, the next root with the old one's signature follows. */
  readonly certificate: string;
  /** PEM, one or more roots. */
  readonly rootCertificate: string;
}

/** The node's current certificates. Listeners are called after a change. */
export class NodeCertificates {
  readonly directory: string;
  readonly #listeners = new Set<() => void>();
  #material: CertificateMaterial;
  #identity: NodeIdentity;
  #validity: { readonly notBefore: number; readonly notAfter: number };
  #tlsInfo: TLSInfo;
  /** Encrypts the private key on the disk. */
  #protection: SealingKey | undefined;

  private constructor(directory: string, material: CertificateMaterial, protection?: SealingKey) {
    this.#protection = protection;
    this.directory = directory;
    this.#material = material;
    this.#identity = checkedIdentity(directory, material);
    this.#validity = validityOf(material.certificate);
    this.#tlsInfo = tlsInfoOf(material.certificate, material.rootCertificate);
  }

  /**
   * The certificates on the disk. Undefined if the node is in no cluster. `protection` or one of the `earlier` keys
   * decrypts the private key.
   */
  static load(
    directory: string,
    protection?: SealingKey,
    earlier: readonly SealingKey[] = [],
  ): NodeCertificates | undefined {
    const read = (file: string) => readFileSync(join(directory, file), "utf8");
    if (!isComplete(directory)) return undefined;
    completeRenewal(directory, protection);
    const stored = read(KEY_FILE);
    const material = {
      key: opened(stored, earlier.find(({ id }) => id === sealedWith(stored)) ?? protection),
      certificate: read(CERTIFICATE_FILE),
      rootCertificate: read(ROOT_FILE),
    };
    return new NodeCertificates(directory, material, protection);
  }

  /**
   * Loads the certificates without the private key, for a locked manager. The manager knows its identity, but cannot
   * connect.
   */
  static loadLocked(directory: string): NodeCertificates | undefined {
    if (!isComplete(directory)) return undefined;
    const read = (file: string) => readFileSync(join(directory, file), "utf8");
    const material = { certificate: read(CERTIFICATE_FILE), rootCertificate: read(ROOT_FILE) };
    return new NodeCertificates(directory, { key: "", ...material });
  }

  /** Writes a new node's certificates. They are durable when it resolves. */
  static async create(directory: string, material: CertificateMaterial): Promise<NodeCertificates> {
    checkedIdentity(directory, material);
    makePrivateDirectory(directory);
    writeFileAtomic(join(directory, KEY_FILE), material.key, 0o600);
    writeFileAtomic(join(directory, ROOT_FILE), material.rootCertificate, 0o644);
    // This file is written last, because `load` ignores a directory without it.
    writeFileAtomic(join(directory, CERTIFICATE_FILE), material.certificate, 0o644);
    return new NodeCertificates(directory, material);
  }

  /** Deletes the files after the node has left. */
  static remove(directory: string): void {
    for (const file of [CERTIFICATE_FILE, ROOT_FILE, KEY_FILE, NEXT_KEY_FILE]) {
      removeFile(join(directory, file));
    }
  }

  get material(): CertificateMaterial {
    return this.#material;
  }
  get identity(): NodeIdentity {
    return this.#identity;
  }
  /** Milliseconds since the epoch. */
  get validity(): { readonly notBefore: number; readonly notAfter: number } {
    return this.#validity;
  }

  /** Replaces key and certificate. After a crash at any moment, `load` finds a matching pair. */
  async renew(key: string, certificate: string): Promise<void> {
    const material = { ...this.#material, key, certificate };
    const identity = checkedIdentity(this.directory, material);
    const tlsInfo = tlsInfoOf(certificate, material.rootCertificate);
    writeFileAtomic(join(this.directory, NEXT_KEY_FILE), this.#sealed(key), 0o600);
    writeFileAtomic(join(this.directory, CERTIFICATE_FILE), certificate, 0o644);
    completeRenewal(this.directory, this.#protection);
    this.#material = material;
    this.#identity = identity;
    this.#validity = validityOf(certificate);
    this.#tlsInfo = tlsInfo;
    for (const listener of this.#listeners) listener();
  }

  /** Encrypts the private key on the disk with this key, or stores it as it is. */
  protect(protection: SealingKey | undefined): void {
    if (protection?.id === this.#protection?.id && this.#isProtected()) return;
    this.#protection = protection;
    writeFileAtomic(join(this.directory, KEY_FILE), this.#sealed(this.#material.key), 0o600);
  }

  #isProtected(): boolean {
    const stored = readFileSync(join(this.directory, KEY_FILE), "utf8");
    return sealedWith(stored) === (this.#protection?.id ?? "");
  }

  #sealed(key: string): string {
    return this.#protection?.seal(key, SEALED_NAME) ?? key;
  }

  /** Trusts exactly these roots (PEM), also after a restart. */
  trust(roots: string): void {
    if (roots === this.#material.rootCertificate) return;
    if (certificatesIn(roots).length === 0) {
      throw new InvalidParameterError(
        "no root certificate was given, and a node has to trust at least one",
      );
    }
    const tlsInfo = tlsInfoOf(this.#material.certificate, roots);
    writeFileAtomic(join(this.directory, ROOT_FILE), roots, 0o644);
    this.#material = { ...this.#material, rootCertificate: roots };
    this.#tlsInfo = tlsInfo;
    for (const listener of this.#listeners) listener();
  }

  /** The node's TLS information for managers. */
  get tlsInfo(): TLSInfo {
    return this.#tlsInfo;
  }

  /** Calls `listener` after each renewal and change of the roots. Returns the unsubscribe function. */
  onChanged(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }
}

/**
 * The cause and the fix while the node's certificate is not valid. Empty while it is valid. `manager` is present on a
 * manager, which renews its certificate itself.
 */
export function invalidityMessage(
  { validity: { notBefore, notAfter } }: Pick<NodeCertificates, "validity">,
  now: number,
  manager?: { readonly renewalFailure: string },
): string {
  if (notBefore <= now && now < notAfter) return "";
  const cause =
    now < notBefore
      ? `the certificate of this node is not valid before ${new Date(notBefore).toISOString()}: this host's clock is wrong, or a manager's was when it signed`
      : `the certificate of this node expired at ${new Date(notAfter).toISOString()}, while it was off or without a manager`;
  const clock = "If the date is wrong, set this host's clock";
  if (manager === undefined) {
    return `${cause}. ${clock}. Otherwise run 'weft reconnect --token TOKEN' here, with the token from 'docker swarm join-token -q worker' on a manager`;
  }
  const renewal =
    manager.renewalFailure === ""
      ? "This manager renews it by itself"
      : `This manager renews it by itself, and keeps all services, as soon as this error is fixed: ${manager.renewalFailure}`;
  return `${cause}. ${clock}. ${renewal}`;
}

/**
 * Completes a renewal if the new key matches the certificate. Otherwise the certificate is still the old one, and the
 * new key is deleted.
 */
function completeRenewal(directory: string, protection: SealingKey | undefined): void {
  const next = join(directory, NEXT_KEY_FILE);
  if (!existsSync(next)) return;
  const certificate = readFileSync(join(directory, CERTIFICATE_FILE), "utf8");
  if (belongsTogether(opened(readFileSync(next, "utf8"), protection), certificate)) {
    moveFile(next, join(directory, KEY_FILE));
  } else {
    rmSync(next);
  }
}

function isComplete(directory: string): boolean {
  return [ROOT_FILE, CERTIFICATE_FILE].every((file) => existsSync(join(directory, file)));
}

function opened(key: string, protection: SealingKey | undefined): string {
  return isSealed(key) ? (protection?.open(key, SEALED_NAME) ?? key) : key;
}

function checkedIdentity(directory: string, material: CertificateMaterial): NodeIdentity {
  const identity = identityOfCertificate(material.certificate);
  if (identity === undefined) {
    throw new SystemError(
      `the certificate in ${directory} does not belong to a node: restore that directory`,
    );
  }
  if (material.key !== "" && !belongsTogether(material.key, material.certificate)) {
    throw new SystemError(
      `key and certificate in ${directory} do not match: restore that directory`,
    );
  }
  return identity;
}

function belongsTogether(key: string, certificate: string): boolean {
  try {
    return new X509Certificate(certificate).checkPrivateKey(createPrivateKey(key));
  } catch {
    // An incomplete or foreign file does not match.
    return false;
  }
}

/** Whether a PEM certificate is valid at this time, in milliseconds since the epoch. */
export function isValidAt(certificate: string, now: number): boolean {
  const { notBefore, notAfter } = validityOf(certificate);
  return notBefore <= now && now < notAfter;
}

/** Milliseconds since the epoch. */
export function validityOf(certificate: string): NodeCertificates["validity"] {
  const parsed = new X509Certificate(certificate);
  return { notBefore: Date.parse(parsed.validFrom), notAfter: Date.parse(parsed.validTo) };
}
