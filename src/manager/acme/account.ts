/** Makes the cluster's account with an issuer. */
import { createHash, createPublicKey, generateKeyPairSync } from "node:crypto";
import { defined } from "../../base/data/defined.ts";
import { newID } from "../../base/ids.ts";
import type { AcmeAccount } from "../store/records/acme-records.ts";

export type AccountSettings = Pick<AcmeAccount, "email" | "directory" | "roots" | "bindingID">;

/** The account keeps its roots while it keeps its issuer, and its key unless it gets another binding. The same settings give an equal account. */
export function accountWith(settings: AccountSettings, before?: AcmeAccount): AcmeAccount {
  const { email, directory } = settings;
  const known = before?.directory === directory ? before : undefined;
  const roots = settings.roots ?? known?.roots;
  const bindingID = settings.bindingID ?? known?.bindingID;
  const key = known !== undefined && known.bindingID === bindingID ? known.key : newKey();
  const round = known?.key === key && known.roots === roots ? known.round : newID();
  const thumbprint = thumbprintOf(key);
  return { email, directory, ...defined({ roots, bindingID }), key, thumbprint, round };
}

/** A P-256 key as PEM. */
export function newKey(): string {
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return privateKey.export({ type: "pkcs8", format: "pem" }).toString();
}

/** RFC 7638 §3.2 */
export function thumbprintOf(key: string): string {
  const { crv, kty, x, y } = createPublicKey(key).export({ format: "jwk" });
  return createHash("sha256").update(JSON.stringify({ crv, kty, x, y })).digest("base64url");
}
