/**
 * The certificate of one push to loopback, for an Engine that demands TLS there. Engines from 29.10 on do so if they have
 * the setting `insecure-registries`. An Engine reads a registry's certificates at each push, so it needs no restart.
 */
import { KeyObject, webcrypto } from "node:crypto";
import { mkdir, rm, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { loadX509 } from "../../../shared/certificates/load-x509.ts";
import type { EngineInfo } from "../../../shared/docker/engine-objects.ts";

/** The Engine's directory with one folder for each registry. */
export const REGISTRY_CERTIFICATES = "/etc/docker/certs.d";
export const LOOPBACK = "127.0.0.1";
const FILE = "weft-export.crt";
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;

/** A certificate and its key, both as PEM. The key stays in memory. */
export interface PushCertificate {
  readonly cert: string;
  readonly key: string;
}

export function demandsTlsOnLoopback({ RegistryConfig }: EngineInfo): boolean {
  return !RegistryConfig.InsecureRegistryCIDRs.includes("127.0.0.0/8");
}

export async function newPushCertificate(): Promise<PushCertificate> {
  const { SubjectAlternativeNameExtension, X509CertificateGenerator } = await loadX509();
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ["sign", "verify"]);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: [{ CN: ["Weft: the export of an image"] }],
    notBefore: new Date("2000-01-01"),
    notAfter: new Date("9999-12-31"),
    signingAlgorithm: ALGORITHM,
    keys,
    extensions: [new SubjectAlternativeNameExtension([{ type: "ip", value: LOOPBACK }])],
  });
  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" });
  return { cert: certificate.toString("pem"), key: key.toString() };
}

/** Makes the Engine trust the certificate, only at the address of this folder. */
export async function trust(folder: string, { cert }: PushCertificate): Promise<void> {
  await mkdir(folder, { recursive: true });
  await writeFile(join(folder, FILE), cert);
}

/** Removes the certificate. A folder with files of the user stays. */
export async function distrust(folder: string): Promise<void> {
  await rm(join(folder, FILE), { force: true });
  await rmdir(folder).catch(() => {});
}
