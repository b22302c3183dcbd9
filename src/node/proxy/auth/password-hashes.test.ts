import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import * as fc from "fast-check";
import { NEEDS_OPENSSL } from "../../../base/testing/openssl.ts";
import { readHtpasswd } from "../../../shared/cluster/routes/htpasswd.ts";
import { isPassword } from "./password-hashes.ts";

test("apr1 agrees with OpenSSL for passwords of any length", NEEDS_OPENSSL, async () => {
  const passwords = await fc.sample(fc.stringMatching(/^[ -~äß€]{1,70}$/, { size: "max" }), {
    numRuns: 30,
  });
  const input = `${passwords.join("\n")}\n`;
  const hashes = String(execFileSync("openssl", ["passwd", "-apr1", "-stdin"], { input })).split(
    "\n",
  );
  for (const [at, password] of passwords.entries()) {
    assert.ok(await isPassword(Buffer.from(password), hashes[at] ?? ""), password);
    assert.ok(!(await isPassword(Buffer.from(`${password}x`), hashes[at] ?? "")));
  }
});

test("a file may have comments and CRLF, and its problems repeat no password", async () => {
  const hash = `$apr1$salt$${"a".repeat(22)}`;
  assert.deepEqual(readHtpasswd(`# team\r\n\r\nada:${hash}:Ada L.\r\n`), [{ name: "ada", hash }]);
  assert.equal(readHtpasswd("\nada:secret"), "has no user with a password's hash in line 2");
  assert.equal(readHtpasswd(`ada:$${hash}`), "has $$ in line 1, where a file needs a single $");
  assert.equal(typeof readHtpasswd(`ada:$2y$31$${"a".repeat(53)}`), "string");
  await fc.assert(
    fc.property(fc.string({ unit: "binary" }), (text) => typeof readHtpasswd(text) === "string"),
  );
});
