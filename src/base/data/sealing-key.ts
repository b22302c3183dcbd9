/**
 * Encrypts texts that are stored: AES-256-GCM from Node.js. Each process derives an encryption key of its own by HKDF
 * and counts the nonces under it. So no nonce is used twice, however many texts there are.
 *
 *     sealed:1:<ID of the key>:<salt of the process>:<nonce>:<ciphertext and tag>
 */
import { createCipheriv, createDecipheriv, hkdfSync, randomBytes } from "node:crypto";
import { UnauthorizedError } from "../errors.ts";

const PREFIX = "sealed:1:";
const CIPHER = "aes-256-gcm";
const KEY_BYTES = 32;
const SALT_BYTES = 16;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const ID_BYTES = 9;
/** Keys that were derived for texts of earlier processes. Each costs some microseconds to derive again. */
const DERIVED_MAX = 1_000;

/** The text was encrypted with another key, or was changed. */
export class SealedTextError extends UnauthorizedError {}

export function isSealed(text: string): boolean {
  return text.startsWith(PREFIX);
}

/** The ID of the key that the text needs. Empty for a text that is not encrypted. */
export function sealedWith(text: string): string {
  return isSealed(text) ? text.slice(PREFIX.length, text.indexOf(":", PREFIX.length)) : "";
}

export class SealingKey {
  readonly id: string;
  readonly #bytes: Buffer;
  readonly #derived = new Map<string, Buffer>();
  readonly #salt = randomBytes(SALT_BYTES).toString("base64url");
  #sealed = 0n;

  /** `secret`: 32 random bytes. */
  constructor(secret: Uint8Array) {
    this.#bytes = Buffer.from(secret);
    if (this.#bytes.length !== KEY_BYTES) throw new SealedTextError("the key has the wrong length");
    this.id = Buffer.from(hkdfSync("sha256", secret, "", "id", ID_BYTES)).toString("base64url");
  }

  static generate(): SealingKey {
    return new SealingKey(randomBytes(KEY_BYTES));
  }

  get secret(): Buffer {
    return this.#bytes;
  }

  /** `name` identifies the text. `open` fails with any other name. */
  seal(text: string, name: string): string {
    const nonce = Buffer.alloc(NONCE_BYTES);
    nonce.writeBigUInt64BE(this.#sealed++, NONCE_BYTES - 8);
    const cipher = createCipheriv(CIPHER, this.#derive(this.#salt), nonce);
    cipher.setAAD(Buffer.from(name));
    const data = Buffer.concat([cipher.update(text, "utf8"), cipher.final(), cipher.getAuthTag()]);
    return `${PREFIX}${this.id}:${this.#salt}:${nonce.toString("base64url")}:${data.toString("base64")}`;
  }

  /** Throws SealedTextError. */
  open(sealed: string, name: string): string {
    const [, , , salt = "", nonce = "", data = ""] = sealed.split(":");
    const bytes = Buffer.from(data, "base64");
    try {
      const at = bytes.length - TAG_BYTES;
      const key = this.#derive(salt);
      const iv = Buffer.from(nonce, "base64url");
      const decipher = createDecipheriv(CIPHER, key, iv, { authTagLength: TAG_BYTES });
      decipher.setAAD(Buffer.from(name));
      decipher.setAuthTag(bytes.subarray(at));
      return Buffer.concat([decipher.update(bytes.subarray(0, at)), decipher.final()]).toString();
    } catch (cause) {
      throw new SealedTextError(`${name} cannot be decrypted with this key`, { cause });
    }
  }

  #derive(salt: string): Buffer {
    const known = this.#derived.get(salt);
    if (known !== undefined) return known;
    const salted = Buffer.from(salt, "base64url");
    const key = Buffer.from(hkdfSync("sha256", this.#bytes, salted, "text", KEY_BYTES));
    if (this.#derived.size >= DERIVED_MAX) this.#derived.clear();
    this.#derived.set(salt, key);
    return key;
  }
}
