/** Reads a server's certificate, chain and key from PEM files that a user has joined in any order. Pure. */
import { createHash, createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { canonicalAddress } from "../../base/net/ip-address.ts";

export interface ServerCertificate {
  /** A digest of `pem` in 32 hexadecimal digits. */
  readonly id: string;
  /** The certificate, its chain without the root, and its key. */
  readonly pem: string;
  readonly leaf: X509Certificate;
  readonly notBeforeMs: number;
  readonly notAfterMs: number;
  /** The text lacks the certificate that has signed the leaf. Clients need it, unless it is a root. */
  readonly lacksIssuer: boolean;
}

export type PemProblem =
  | "not-pem"
  | "damaged"
  | "no-certificate"
  | "no-key"
  | "passphrase"
  | "other-key"
  | "weak-key"
  | "weak-signature";

/** OpenSSL's default security level on Debian refuses smaller keys, and these digests. */
const RSA_BITS_MIN = 2_048;
const WEAK_DIGEST = /sha1|md5/i;
/** A file without a last newline runs into the next one, so a marker need not start a line. */
const BEGIN = "-----BEGIN ";
const LABEL = /^([A-Z\d ]{1,40})-----/;

interface Block {
  readonly label: string;
  readonly body: string;
}

export function readServerCertificate(text: string): ServerCertificate | PemProblem {
  const blocks = blocksIn(text);
  if (blocks.length === 0) return "not-pem";
  const keyBlocks = blocks.filter(({ label }) => label.endsWith("PRIVATE KEY"));
  const certificateBlocks = blocks.filter(({ label }) => label === "CERTIFICATE");
  if (certificateBlocks.length === 0) return "no-certificate";
  if (keyBlocks.length === 0) return "no-key";
  if (keyBlocks.every(isEncrypted)) return "passphrase";
  try {
    const keys = keyBlocks.filter((block) => !isEncrypted(block));
    return assembled(
      certificateBlocks.map((block) => new X509Certificate(pemOf(block))),
      keys.map((block) => createPrivateKey(pemOf(block))),
    );
  } catch {
    return "damaged";
  }
}

/** Whether clients accept the certificate for a route's host. A wildcard needs the same wildcard. */
export function isValidFor({ leaf }: ServerCertificate, host: string): boolean {
  if (canonicalAddress(host) !== undefined) return leaf.checkIP(host) !== undefined;
  const matched = leaf.checkHost(host, { partialWildcards: false });
  return matched !== undefined && (!host.startsWith("*.") || matched.toLowerCase() === host);
}

/** The wildcard that matches a name. */
export function wildcardOver(host: string): string {
  return host.replace(/^[^.]*/, "*");
}

/** The names that the certificate is for. */
export function namesIn({ leaf }: Pick<ServerCertificate, "leaf">): readonly string[] {
  const names = leaf.subjectAltName?.split(", ") ?? leaf.subject.split("\n");
  return names.flatMap((name) => /^(?:DNS:|IP Address:|CN=)(.+)$/.exec(name)?.[1] ?? []);
}

function blocksIn(text: string): readonly Block[] {
  return text
    .split(BEGIN)
    .slice(1)
    .flatMap((part) => {
      const [marker, label] = LABEL.exec(part) ?? [];
      if (marker === undefined || label === undefined) return [];
      return [{ label, body: part.slice(marker.length).split("-----END ")[0] ?? "" }];
    });
}

/** The second form is OpenSSL's traditional one (RFC 1421 §4.6.1.1). */
function isEncrypted({ label, body }: Block): boolean {
  return label.startsWith("ENCRYPTED") || body.includes("Proc-Type:");
}

/** Without indentation, and without the `\n` of a text from JSON. */
function pemOf({ label, body }: Block): string {
  const lines = body.replaceAll(/\s|\\[rn]/g, "").match(/.{1,64}/g) ?? [];
  return [`${BEGIN}${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

function assembled(
  certificates: readonly X509Certificate[],
  keys: readonly KeyObject[],
): ServerCertificate | PemProblem {
  // A file may still have the certificate from before a renewal.
  const [pair] = certificates
    .flatMap((leaf) =>
      keys.filter((key) => leaf.checkPrivateKey(key)).map((key) => ({ leaf, key })),
    )
    .sort((a, b) => b.leaf.validToDate.getTime() - a.leaf.validToDate.getTime());
  if (pair === undefined) return "other-key";
  const { leaf, key } = pair;
  const chain = chainOf(leaf, certificates);
  if (chain.some(hasWeakKey)) return "weak-key";
  if (chain.some(hasWeakSignature)) return "weak-signature";
  const pem = [...chain, key.export({ type: "pkcs8", format: "pem" })].join("");
  return {
    id: createHash("sha256").update(pem).digest("hex").slice(0, 32),
    pem,
    leaf,
    notBeforeMs: leaf.validFromDate.getTime(),
    notAfterMs: leaf.validToDate.getTime(),
    lacksIssuer: isNoRoot(leaf) && !certificates.some((each) => leaf.checkIssued(each)),
  };
}

/** Each certificate is followed by its issuer's (RFC 5246 §7.4.2). Clients have the root themselves. */
function chainOf(leaf: X509Certificate, all: readonly X509Certificate[]): X509Certificate[] {
  const left = new Map(all.filter(isNoRoot).map((each) => [each.fingerprint256, each]));
  const chain: X509Certificate[] = [];
  for (let last: X509Certificate | undefined = leaf; last !== undefined;) {
    const issued: X509Certificate = last;
    chain.push(issued);
    left.delete(issued.fingerprint256);
    last = [...left.values()].find((each) => issued.checkIssued(each));
  }
  return chain;
}

function isNoRoot({ subject, issuer }: X509Certificate): boolean {
  return subject !== issuer;
}

function hasWeakKey({ publicKey }: X509Certificate): boolean {
  return (publicKey.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN) < RSA_BITS_MIN;
}

function hasWeakSignature(certificate: X509Certificate): boolean {
  return isNoRoot(certificate) && WEAK_DIGEST.test(certificate.signatureAlgorithm ?? "");
}
