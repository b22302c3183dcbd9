/**
 * Renews a node's expired certificate with a join token. An expired certificate alone is worth nothing, because its disk
 * may have been discarded since. With the token, its key proves which member the node is.
 */
import { X509Certificate } from "node:crypto";
import { UnauthorizedError } from "../../base/errors.ts";
import { identityOfCertificate, type NodeIdentity } from "../../shared/certificates/identity.ts";

/**
 * The identity in a certificate (PEM) of one of these roots, whatever its dates are. `key` is the public key of the
 * caller's signed request, in DER.
 */
export function provenIdentity(
  certificate: string,
  key: Buffer,
  roots: readonly string[],
): NodeIdentity {
  const parsed = parse(certificate);
  const isProven =
    parsed?.publicKey.export({ format: "der", type: "spki" }).equals(key) === true &&
    roots.some((root) => parsed.verify(new X509Certificate(root).publicKey));
  const identity = isProven ? identityOfCertificate(certificate) : undefined;
  if (identity !== undefined) return identity;
  throw new UnauthorizedError("the certificate is not this cluster's, or is for another key");
}

function parse(certificate: string): X509Certificate | undefined {
  try {
    return new X509Certificate(certificate);
  } catch {
    return undefined;
  }
}
