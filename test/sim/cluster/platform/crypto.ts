/**
 * `node:crypto` with the process's seeded random numbers, and without the thread pool. Hashes, ciphers and certificates
 * are real. IDs derive from keys, and join tokens from signed certificates, so keys and signatures follow the seed too.
 */
import * as real from "node:crypto";
import { randomBelow } from "../../../../src/base/random.ts";
import { currentProcess } from "../world/process.ts";

export {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPrivateKey,
  createPublicKey,
  createSecretKey,
  hash,
  hkdfSync,
  // Only the gossip's nonces come from here. Their pool outlives a run, and their values have no effect on one.
  randomFillSync,
  timingSafeEqual,
  X509Certificate,
} from "node:crypto";

export function randomBytes(length: number): Buffer {
  const { random } = currentProcess();
  return Buffer.from(Array.from({ length }, () => randomBelow(random, 256)));
}

export function randomInt(first: number, second?: number): number {
  const [min, bound] = second === undefined ? [0, first] : [first, second];
  return min + randomBelow(currentProcess().random, bound - min);
}

export function randomUUID(): string {
  const hex = randomBytes(16).toString("hex");
  return hex.replace(/^(.{8})(.{4}).(.{3}).(.{3})/, "$1-$2-4$3-8$4-");
}

// ---- ECDSA on P-256, the only kind of key that Weft generates (FIPS 186-5 §6) ----------------------

const ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;
const ALGORITHM = { name: "ECDSA", namedCurve: "P-256" };

const numberOf = (bytes: Buffer) => BigInt(`0x${bytes.toString("hex")}`);
const bytesOf = (number: bigint) => Buffer.from(number.toString(16).padStart(64, "0"), "hex");

/** A random scalar, and its multiple of the curve's base point. */
function randomPoint() {
  const scalar = bytesOf((numberOf(randomBytes(32)) % (ORDER - 1n)) + 1n);
  const curve = real.createECDH("prime256v1");
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  return { scalar, x: point.subarray(1, 33), y: point.subarray(33) };
}

export function generateKeyPairSync() {
  const { scalar, x, y } = randomPoint();
  const text = (bytes: Buffer) => bytes.toString("base64url");
  const key = { kty: "EC", crv: "P-256", d: text(scalar), x: text(x), y: text(y) };
  const privateKey = real.createPrivateKey({ key, format: "jwk" });
  return { privateKey, publicKey: real.createPublicKey(privateKey) };
}

/** By Fermat's little theorem. */
function inverse(number: bigint): bigint {
  let result = 1n;
  for (let [base, power] = [number, ORDER - 2n]; power > 0n; power >>= 1n) {
    if (power & 1n) result = (result * base) % ORDER;
    base = (base * base) % ORDER;
  }
  return result;
}

/** The two numbers of a signature. OpenSSL would choose the nonce itself. */
function signature(data: Uint8Array, key: real.KeyObject): readonly Buffer[] {
  const secret = numberOf(Buffer.from(key.export({ format: "jwk" }).d ?? "", "base64url"));
  const digest = numberOf(real.hash("sha256", data, "buffer"));
  const nonce = randomPoint();
  const r = numberOf(nonce.x) % ORDER;
  const s = (inverse(numberOf(nonce.scalar)) * (digest + r * secret)) % ORDER;
  return [r, s].map(bytesOf);
}

/** In DER: a sequence of two integers. */
export function sign(_algorithm: "sha256", data: Uint8Array, key: real.KeyObject): Buffer {
  const integers = signature(data, key).flatMap((bytes) => {
    const digits = [...bytes.subarray(bytes.findIndex((byte) => byte !== 0))];
    if ((digits[0] ?? 0) >= 0x80) digits.unshift(0);
    return [0x02, digits.length, ...digits];
  });
  return Buffer.from([0x30, integers.length, ...integers]);
}

type CryptoKey = real.webcrypto.CryptoKey;
type Bytes = ArrayBuffer | Uint8Array;

const bufferOf = (bytes: Bytes) => Buffer.from(new Uint8Array(bytes));
const arrayBufferOf = (bytes: Uint8Array) => new Uint8Array(bytes).buffer;
const cryptoKeyOf = (key: real.KeyObject) =>
  key.toCryptoKey(ALGORITHM, true, [key.type === "private" ? "sign" : "verify"]);

export const webcrypto = {
  subtle: {
    async generateKey() {
      const { privateKey, publicKey } = generateKeyPairSync();
      return { privateKey: cryptoKeyOf(privateKey), publicKey: cryptoKeyOf(publicKey) };
    },
    async importKey(type: "pkcs8" | "spki", bytes: Bytes) {
      const der = { key: bufferOf(bytes), format: "der" } as const;
      return cryptoKeyOf(
        type === "spki"
          ? real.createPublicKey({ ...der, type })
          : real.createPrivateKey({ ...der, type }),
      );
    },
    exportKey: async (type: "pkcs8" | "spki", key: CryptoKey) =>
      arrayBufferOf(real.KeyObject.from(key).export({ format: "der", type })),
    sign: async (_algorithm: unknown, key: CryptoKey, data: Bytes) =>
      arrayBufferOf(Buffer.concat(signature(bufferOf(data), real.KeyObject.from(key)))),
    async verify(_algorithm: unknown, key: CryptoKey, signed: Bytes, data: Bytes) {
      const signer = { key: real.KeyObject.from(key), dsaEncoding: "ieee-p1363" } as const;
      return real.verify("sha256", bufferOf(data), signer, bufferOf(signed));
    },
    digest: async (algorithm: string | { readonly name: string }, data: Bytes) => {
      const name = typeof algorithm === "string" ? algorithm : algorithm.name;
      return arrayBufferOf(real.hash(name, bufferOf(data), "buffer"));
    },
  },
};
