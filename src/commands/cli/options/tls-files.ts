/** The files of --tlscacert, --tlscert and --tlskey, for commands that serve HTTPS. */
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readUserFile } from "../../../base/disk/user-files.ts";
import { messageOf } from "../../../base/errors.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import type { TlsFiles } from "../../../daemon/api/server/server.ts";
import { UsageError } from "../usage-error.ts";

/** Undefined if no file is named. Throws a UsageError that names the wrong option or file. */
export function readTlsFiles({
  tlscacert,
  tlscert,
  tlskey,
}: Readonly<Record<"tlscacert" | "tlscert" | "tlskey", string | undefined>>): TlsFiles | undefined {
  if (tlscacert === undefined && tlscert === undefined && tlskey === undefined) return undefined;
  if (tlscacert === undefined || tlscert === undefined || tlskey === undefined)
    throw new UsageError("--tlscacert, --tlscert and --tlskey go together");
  const [ca, cert, key] = [tlscacert, tlscert, tlskey].map(pemIn) as [string, string, string];
  certificateOf(tlscacert, ca);
  if (!certificateOf(tlscert, cert).checkPrivateKey(keyOf(tlskey, key)))
    throw new UsageError(`${tlskey} is not the key of the certificate ${tlscert}`);
  return { ca, cert, key };
}

function pemIn(path: string): string {
  try {
    return decodeAscii(readUserFile(path));
  } catch (error) {
    throw new UsageError(messageOf(error), { cause: error });
  }
}

function certificateOf(path: string, pem: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new UsageError(
      `${path} has no certificate in PEM format. To convert a DER file: openssl x509 -inform der -in ${path} -out cert.pem`,
      { cause },
    );
  }
}

function keyOf(path: string, pem: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw new UsageError(
      `${path} has no private key in PEM format without a passphrase. To convert it: openssl pkey -in ${path} -out key.pem`,
      { cause },
    );
  }
}
