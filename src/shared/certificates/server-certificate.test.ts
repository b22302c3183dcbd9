import assert from "node:assert/strict";
import { createPrivateKey, generateKeyPairSync } from "node:crypto";
import { test } from "node:test";
import { createSecureContext } from "node:tls";
import * as fc from "fast-check";
import { DAY_MS, TestAuthority } from "../../manager/acme/testing/test-authority.ts";
import { isValidFor, namesIn, readServerCertificate } from "./server-certificate.ts";

const authority = await TestAuthority.create();
const hosts = ["shop.example.com", "*.apps.example.com", "192.0.2.1"];
const { leaf, chain, key, pem } = await authority.issue({ hosts });
const { root, intermediate } = authority;
const other = await authority.issue({ hosts: ["other.test"] });

const rsaKey = (modulusLength: number) =>
  generateKeyPairSync("rsa", { modulusLength })
    .privateKey.export({ type: "pkcs1", format: "pem" })
    .toString();

function read(text: string) {
  const found = readServerCertificate(text);
  if (typeof found === "string") assert.fail(found);
  return found;
}

test("files in any order give the certificate, its chain and its key", async () => {
  const parts = [leaf, intermediate, intermediate, root, key, other.leaf];
  const orders = fc.shuffledSubarray(parts, { minLength: parts.length });
  await fc.assert(
    fc.property(orders, (order) => assert.equal(read(order.join("")).pem, pem)),
    { numRuns: 20 },
  );
});

const traditional = createPrivateKey(key).export({ type: "sec1", format: "pem" }).toString();
const PARAMETERS = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
for (const [form, text] of Object.entries({
  CRLF: pem.replaceAll("\n", "\r\n"),
  "no newline between the files": chain.trim() + key.trim(),
  indentation: pem.replaceAll("\n", "\n    "),
  "one line from JSON": JSON.stringify(pem),
  "the text of openssl pkcs12": `Bag Attributes\n  localKeyID: 01\n${key}subject=CN = x\n${chain}`,
  "the output of openssl ecparam": PARAMETERS + traditional + chain,
  "a second key": other.key + pem,
})) {
  test(`a file with ${form} is read`, () => assert.equal(read(text).pem, pem));
}

test("an RSA key is read, and OpenSSL takes the result", async () => {
  const rsa = await authority.issue({ hosts, key: rsaKey(2_048) });
  const found = read(rsa.key + rsa.chain);
  assert.equal(found.leaf.publicKey.asymmetricKeyType, "rsa");
  createSecureContext({ key: found.pem, cert: found.pem });
});

test("the later one of two certificates for the key is used", async () => {
  const old = await authority.issue({ hosts, key, lifeMs: DAY_MS });
  assert.equal(read(old.leaf + pem).pem, pem);
});

test("each fault of a file is named", async () => {
  const locked = (type: "pkcs8" | "sec1") =>
    createPrivateKey(key)
      .export({ type, format: "pem", cipher: "aes-256-cbc", passphrase: "word" })
      .toString();
  for (const [text, fault] of [
    ["a password", "not-pem"],
    [chain, "no-key"],
    [key, "no-certificate"],
    [chain + locked("pkcs8"), "passphrase"],
    [chain + locked("sec1"), "passphrase"],
    [chain + other.key, "other-key"],
    [key + leaf.slice(0, 200), "damaged"],
    [(await authority.issue({ hosts, key: rsaKey(1_024) })).pem, "weak-key"],
  ] as const) {
    assert.equal(readServerCertificate(text), fault);
  }
});

test("a certificate is valid for its names as browsers see them", () => {
  const found = read(pem);
  for (const host of [...hosts, "a.apps.example.com"]) assert.ok(isValidFor(found, host), host);
  const others = ["example.com", "apps.example.com", "a.b.apps.example.com", "*.example.com"];
  for (const host of [...others, "*.a.apps.example.com", "192.0.2.2"])
    assert.ok(!isValidFor(found, host), host);
  assert.deepEqual(namesIn(found), hosts);
});

test("no damage of a file throws", async () => {
  const at = fc.nat(pem.length);
  const added = fc.oneof(fc.string(), fc.constantFrom("-----BEGIN ", "-----END ", "-----"));
  await fc.assert(
    fc.property(at, at, added, (from, to, text) => {
      const found = readServerCertificate(pem.slice(0, from) + text + pem.slice(to));
      if (typeof found !== "string") assert.match(found.pem, /^[\w\n +/=-]+$/);
    }),
  );
});
