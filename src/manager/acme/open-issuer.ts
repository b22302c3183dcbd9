import { loadX509 } from "../../shared/certificates/load-x509.ts";
import type { Issuer, IssuerAccount } from "./issuer.ts";

/** Loads the ACME library, which clusters without an account never need. Sends no request. */
export async function openIssuer(account: IssuerAccount): Promise<Issuer> {
  // acme-client imports this library too, but without the metadata API that it needs.
  await loadX509();
  const { HttpIssuer } = await import("./http-issuer.ts");
  return new HttpIssuer(account);
}
