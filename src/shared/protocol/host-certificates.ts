/** The certificates of host names, as managers send them. A node keeps them in memory only. */
import { type UserLists } from "../cluster/routes/htpasswd.ts";

export interface HostCertificate {
  /** A digest of `pem` in 32 hexadecimal digits. */
  readonly id: string;
  /** The routes' hosts that use it, wildcards included. No other certificate has one of them. */
  readonly hosts: readonly string[];
  /** The certificate, its chain and its private key, in this order. */
  readonly pem: string;
}

export interface NodeCertificates {
  /** Of the ACME account's key (RFC 7638), in base64url. The answer to a challenge is `TOKEN.THUMBPRINT`. */
  readonly thumbprint?: string;
  /** By ID. */
  readonly certificates: ReadonlyMap<string, HostCertificate>;
  /** They are as secret as the keys. Absent for none. */
  readonly userLists?: UserLists;
}
