/** Weft and acme-client both sign with @peculiar/x509. That fails if acme-client loads a copy of its own. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import { newKey } from "./account.ts";
import { openIssuer } from "./open-issuer.ts";

test("one process signs a certificate, and writes a request for an issuer", async () => {
  // A manager that has only started loads the issuer first.
  await openIssuer({ email: "me@shop.test", directory: "https://issuer.test/dir", key: newKey() });
  const { default: acme } = await import("acme-client");
  const { TestAuthority } = await import("./testing/test-authority.ts");
  const authority = await TestAuthority.create();
  const { chain } = await authority.issue({ hosts: ["node.test"], notBeforeMs: Date.now() });
  assert.equal(new X509Certificate(chain).subjectAltName, "DNS:node.test");
  const [, request] = await acme.crypto.createCsr({ altNames: ["shop.test"] }, newKey());
  assert.deepEqual(acme.crypto.readCsrDomains(request).altNames, ["shop.test"]);
});
