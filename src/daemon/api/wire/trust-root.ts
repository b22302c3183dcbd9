/** The trusted certificates and the issuer of a cluster or node, in Docker's JSON. */
import { issuerOf } from "../../../shared/certificates/tls-info.ts";
import type { TLSInfo } from "../../../shared/cluster/objects.ts";

export interface TlsInfo {
  readonly TrustRoot?: string;
  readonly CertIssuerSubject?: string;
  readonly CertIssuerPublicKey?: string;
}

/** The cluster's trust root and issuer, both in PEM. They differ only during a rotation. */
export function encodeTlsInfo(rootCertificate: string, issuingRoot = rootCertificate): TlsInfo {
  if (rootCertificate === "") return {};
  return encodeNodeTlsInfo({ trustRoot: rootCertificate, ...issuerOf(issuingRoot) });
}

/** The node's own TLS information. Empty until the node has reported it. */
export function encodeNodeTlsInfo(info: TLSInfo | undefined): TlsInfo {
  if (info === undefined) return {};
  return {
    TrustRoot: info.trustRoot,
    CertIssuerSubject: info.certIssuerSubject,
    CertIssuerPublicKey: info.certIssuerPublicKey,
  };
}
