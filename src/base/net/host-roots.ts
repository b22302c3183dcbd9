/** The root certificates that this host trusts for HTTPS. Node.js alone trusts only those that are built into it. */
import { readFileSync } from "node:fs";
import { getCACertificates } from "node:tls";

/** The files of Debian, the RHEL family, SUSE and Alpine, in this order. */
const BUNDLES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** With those of Node.js, because a minimal host has none. Each call reads the file, so a new root needs no restart. */
export function hostRoots(): string[] {
  const { SSL_CERT_FILE } = process.env;
  const bundle = (SSL_CERT_FILE ? [SSL_CERT_FILE] : BUNDLES).map(textOf).find(Boolean);
  return [...getCACertificates(), ...(bundle === undefined ? [] : [bundle])];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
