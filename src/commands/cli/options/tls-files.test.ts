import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { createRootCA } from "../../../manager/ca/root-ca.ts";
import { UsageError } from "../usage-error.ts";
import { readTlsFiles } from "./tls-files.ts";

const [own, other] = await Promise.all([createRootCA(Date.now()), createRootCA(Date.now())]);
let directory: string;
before(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-tls-"));
});
after(() => rmSync(directory, { recursive: true }));

function file(name: string, content: string | Uint8Array): string {
  writeFileSync(join(directory, name), content);
  return join(directory, name);
}

const tlscacert = () => file("ca.pem", other.certificate);
const tlscert = () => file("cert.pem", own.certificate);
const tlskey = () => file("key.pem", own.key);

test("files that were saved on Windows are read", () => {
  const crlf = own.certificate.replaceAll("\n", "\r\n");
  const files = readTlsFiles({
    tlscacert: file("ca.pem", Buffer.from(`\uFEFF${other.certificate}`, "utf16le")),
    tlscert: file("cert.pem", `\uFEFF${crlf}`),
    tlskey: file("key.pem", `\uFEFF${own.key.trimEnd()}`),
  });
  assert.equal(files?.ca, other.certificate);
  assert.equal(files?.cert, crlf);
  assert.equal(files?.key, own.key.trimEnd());
});

test("a wrong file is named with the fix", () => {
  const refused = (files: Parameters<typeof readTlsFiles>[0], expected: RegExp) =>
    assert.throws(
      () => readTlsFiles(files),
      (error: Error) => error instanceof UsageError && expected.test(error.message),
    );
  const good = { tlscacert: tlscacert(), tlscert: tlscert(), tlskey: tlskey() };
  refused({ ...good, tlskey: undefined }, /go together$/);
  refused({ ...good, tlskey: join(directory, "nosuch") }, /^cannot read .*nosuch: there is no/);
  refused({ ...good, tlskey: good.tlscert }, /cert\.pem has no private key .*openssl pkey/);
  refused({ ...good, tlskey: file("other.pem", other.key) }, /other\.pem is not the key of/);
  const der = file("cert.der", new X509Certificate(own.certificate).raw);
  refused({ ...good, tlscacert: der }, /cert\.der has no certificate .*openssl x509/);
});
