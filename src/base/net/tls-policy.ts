/** For listeners whose clients are other programs, some of which lack TLS 1.3. The ciphers follow RFC 9325 §4.2. */
export const TLS_POLICY = {
  minVersion: "TLSv1.2",
  ciphers: "ECDHE+AESGCM:ECDHE+CHACHA20",
} as const;
