/**
 * The roots that a node trusts and the issuer of its certificate, in Docker's form. Subjects are parsed by hand:
 * Node.js gives them only as text, and the managers' signing library would cost each worker memory.
 */
import { X509Certificate } from "node:crypto";
import { assert } from "../../base/assert.ts";
import type { TLSInfo } from "../cluster/objects.ts";
import { certificatesIn } from "./pem.ts";

/** A certificate authority's name and key, both in DER as base64. */
export type Issuer = Pick<TLSInfo, "certIssuerSubject" | "certIssuerPublicKey">;

/** The authority with this certificate (PEM). */
export function issuerOf(authority: string): Issuer {
  const { raw, publicKey } = new X509Certificate(authority);
  return {
    certIssuerSubject: nameIn(raw, FIELDS_BEFORE_SUBJECT).toString("base64"),
    certIssuerPublicKey: publicKey.export({ type: "spki", format: "der" }).toString("base64"),
  };
}

export function isSameIssuer(a: Issuer, b: Issuer): boolean {
  return (
    a.certIssuerSubject === b.certIssuerSubject && a.certIssuerPublicKey === b.certIssuerPublicKey
  );
}

/**
 * A node's TLS information. Other certificates may follow the node's own, up to one that a root signed. The issuer's
 * key is "" if the issuer is in neither list.
 */
export function tlsInfoOf(certificateChain: string, trustRoot: string): TLSInfo {
  const [first = "", ...others] = certificatesIn(certificateChain);
  const certificate = new X509Certificate(first);
  const signer = [...certificatesIn(trustRoot), ...others].find((authority) =>
    certificate.verify(new X509Certificate(authority).publicKey),
  );
  return {
    trustRoot,
    certIssuerSubject: nameIn(certificate.raw, FIELDS_BEFORE_ISSUER).toString("base64"),
    certIssuerPublicKey: signer === undefined ? "" : issuerOf(signer).certIssuerPublicKey,
  };
}

/**
 * Version, serial number and algorithm come before the issuer. The issuer and the validity come before the subject (RFC
 * 5280 §4.1).
 */
const FIELDS_BEFORE_ISSUER = 3;
const FIELDS_BEFORE_SUBJECT = 5;

/** A name in DER, from a valid certificate. */
function nameIn(certificate: Buffer, fieldsBefore: number): Buffer {
  let rest = contentOf(contentOf(certificate));
  for (let field = 0; field < fieldsBefore; field++) rest = rest.subarray(sizesOf(rest).whole);
  return rest.subarray(0, sizesOf(rest).whole);
}

function contentOf(value: Buffer): Buffer {
  const { header, whole } = sizesOf(value);
  return value.subarray(header, whole);
}

const LONG_FORM = 0x80;

/** The length of the header and of the whole DER value at the start. */
function sizesOf(value: Buffer): { readonly header: number; readonly whole: number } {
  const first = value.readUInt8(1);
  if (first < LONG_FORM) return { header: 2, whole: 2 + first };
  const lengthBytes = first - LONG_FORM;
  const header = 2 + lengthBytes;
  const whole = header + value.readUIntBE(2, lengthBytes);
  assert(whole <= value.length, "a certificate ends before its own length");
  return { header, whole };
}
