/** The answers of `/weft/acme`. They have no private key. */

export interface AcmeAnswer {
  /** Absent while ACME is disabled. */
  readonly Account?: { readonly Email: string; readonly Directory: string };
  /** The zones of the challenge DNS-01. Absent if there is none. */
  readonly Zones?: readonly {
    readonly Zone: string;
    readonly Provider: string;
    readonly Secret: string;
    readonly Wildcard?: true;
  }[];
  /** One for each host name of a route with HTTPS and for each zone's wildcard, sorted by name. */
  readonly Certificates: readonly CertificateAnswer[];
}

export interface CertificateAnswer {
  readonly Host: string;
  /** The service whose label chooses the certificate. Empty for a wildcard without a route. */
  readonly Service: string;
  /** The zone's wildcard, if the name uses its certificate. */
  readonly Wildcard?: string;
  /** Absent for `weft.http.tls=auto`. */
  readonly Secret?: string;
  /** Of the certificate that clients get. Absent without one. */
  readonly ExpiresAt?: string;
  /** The next renewal or retry. */
  readonly NextOrderAt?: string;
  /** The state of `weft acme renew`, until it is done. A failed one is repeated. */
  readonly Renewal?: "running" | "failed";
  readonly Problem?: string;
  readonly Fix?: string;
}

export interface AcmeEnabledAnswer {
  /** The URL of the issuer's terms of service, if it has any. */
  readonly Terms?: string;
}

export interface AcmeRenewAnswer {
  readonly Hosts: readonly string[];
}

export interface AcmeDNSAnswer {
  /** Confirms the option. */
  readonly Wildcard?: true;
}
