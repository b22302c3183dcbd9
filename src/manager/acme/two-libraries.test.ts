/** Weft and acme-client both sign with @peculiar/x509. That fails if acme-client loads a copy of its own. */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { test } from "node:test";
import acme from "acme-client";
import { newKey } from "./account.ts";
import { TestAuthority } from "./testing/test-authority.ts";

test("one process signs a certificate, and writes a request for an issuer", async () => {
  const authority = await TestAuthority.create();
  const { chain } = await authority.issue({ hosts: ["node.test"], notBeforeMs: Date.now() });
  assert.equal(new X509Certificate(chain).subjectAltName, "DNS:node.test");
  const [, request] = await acme.crypto.createCsr({ altNames: ["shop.test"] }, newKey());
  assert.deepEqual(acme.crypto.readCsrDomains(request).altNames, ["shop.test"]);
});
