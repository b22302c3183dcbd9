/** Scans a test's own TLS listener, as a client does. */
import { once } from "node:events";
import { type ConnectionOptions, connect } from "node:tls";

const OFFERS: Readonly<Record<string, ConnectionOptions>> = {
  "TLS 1.1": { minVersion: "TLSv1", maxVersion: "TLSv1.1", ciphers: "ALL:@SECLEVEL=0" },
  "TLS 1.2 with CBC": { maxVersion: "TLSv1.2", ciphers: "ALL:!AESGCM:!CHACHA20:!AESCCM:!ARIAGCM" },
  "TLS 1.2 with AEAD": { maxVersion: "TLSv1.2", ciphers: "AESGCM:CHACHA20" },
  "TLS 1.3": { minVersion: "TLSv1.3" },
};

/** The names of the offers with which a handshake succeeds. */
export async function acceptedOffers(client: ConnectionOptions): Promise<readonly string[]> {
  const accepted: string[] = [];
  for (const [name, offer] of Object.entries(OFFERS)) {
    const socket = connect({ ...client, ...offer, rejectUnauthorized: false });
    const [{ status }] = await Promise.allSettled([once(socket, "secureConnect")]);
    socket.destroy();
    if (status === "fulfilled") accepted.push(name);
  }
  return accepted;
}
