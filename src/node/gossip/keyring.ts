/**
 * The gossip keys. The first key encrypts, and all of them decrypt. So a key can be replaced without losing
 * messages: every node first adds the new key, then encrypts with it, then removes the old one.
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { InvalidParameterError } from "../../base/errors.ts";
import { GOSSIP_KEYS_MAX } from "../../shared/mesh/gossip-limits.ts";
import { DecodeError } from "./msgpack.ts";

/** The cipher by the key's length in bytes. */
const CIPHERS = { 16: "aes-128-gcm", 24: "aes-192-gcm", 32: "aes-256-gcm" } as const;
/** In bytes. */
export const KEY_LENGTHS: readonly number[] = Object.keys(CIPHERS).map(Number);
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
/** The format that is sent. Format 0 pads the plain text to blocks, and is only read. */
const FORM_UNPADDED = 1;
const FORM_PADDED = 0;
const BLOCK_BYTES = 16;
/** Bytes added by encryption. */
export const ENCRYPTION_BYTES = 1 + NONCE_BYTES + TAG_BYTES;

const NO_DATA = Buffer.alloc(0);

/**
 * No installed key decrypts it: the key is another cluster's, removed, or not installed yet, or the data is not
 * encrypted.
 */
export class DecryptionError extends DecodeError {}

export class Keyring {
  #keys: Ring;

  constructor(primary: Uint8Array, others: readonly Uint8Array[] = []) {
    this.#keys = ringOf(primary, others);
  }

  /** All keys. The first one encrypts. */
  get keys(): readonly Buffer[] {
    return this.#keys;
  }

  /** Replaces all keys in one step, so there is always one. */
  replace(primary: Uint8Array, others: readonly Uint8Array[]): void {
    this.#keys = ringOf(primary, others);
  }

  /** Format, nonce, cipher text, tag. */
  encrypt(plain: Uint8Array, associated: Uint8Array = NO_DATA): Buffer {
    const nonce = randomBytes(NONCE_BYTES);
    const [key] = this.#keys;
    const cipher = createCipheriv(cipherOf(key), key, nonce);
    cipher.setAAD(associated);
    const body = [cipher.update(plain), cipher.final()];
    return Buffer.concat([Buffer.of(FORM_UNPADDED), nonce, ...body, cipher.getAuthTag()]);
  }

  /** Throws DecryptionError when no key decrypts it. */
  decrypt(encrypted: Buffer, associated: Uint8Array = NO_DATA): Buffer {
    const [form] = encrypted;
    if (encrypted.length < ENCRYPTION_BYTES || (form !== FORM_UNPADDED && form !== FORM_PADDED)) {
      throw new DecryptionError("not encrypted with a gossip key");
    }
    for (const key of this.#keys) {
      const plain = decryptWith(key, encrypted, associated);
      if (plain !== undefined) return form === FORM_PADDED ? unpadded(plain) : plain;
    }
    throw new DecryptionError("no installed gossip key decrypts it");
  }
}

type Ring = readonly [Buffer, ...Buffer[]];

/** Without duplicates, up to the limit. */
function ringOf(primary: Uint8Array, others: readonly Uint8Array[]): Ring {
  const ring: [Buffer, ...Buffer[]] = [keyOf(primary)];
  for (const key of others.map(keyOf)) {
    if (ring.length < GOSSIP_KEYS_MAX && !ring.some((each) => each.equals(key))) ring.push(key);
  }
  return ring;
}

function keyOf(bytes: Uint8Array): Buffer {
  if (bytes.length in CIPHERS) return Buffer.from(bytes);
  throw new InvalidParameterError(`a gossip key has 16, 24 or 32 bytes, not ${bytes.length}`);
}

function decryptWith(key: Buffer, encrypted: Buffer, associated: Uint8Array): Buffer | undefined {
  const nonce = encrypted.subarray(1, 1 + NONCE_BYTES);
  const end = encrypted.length - TAG_BYTES;
  const cipher = createDecipheriv(cipherOf(key), key, nonce, {
    authTagLength: TAG_BYTES,
  });
  cipher.setAAD(associated);
  cipher.setAuthTag(encrypted.subarray(end));
  const plain = cipher.update(encrypted.subarray(1 + NONCE_BYTES, end));
  try {
    cipher.final();
    return plain;
  } catch {
    return undefined; // the tag belongs to another key
  }
}

function cipherOf(key: Buffer): (typeof CIPHERS)[keyof typeof CIPHERS] {
  return CIPHERS[key.length as keyof typeof CIPHERS];
}

/** PKCS #7: the last byte is the length of the padding. */
function unpadded(plain: Buffer): Buffer {
  const count = plain.at(-1) ?? 0;
  if (count === 0 || count > BLOCK_BYTES || count > plain.length) {
    throw new DecryptionError("invalid padding");
  }
  return plain.subarray(0, plain.length - count);
}
