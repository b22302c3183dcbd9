import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { isSealed, SealedTextError, SealingKey, sealedWith } from "./sealing-key.ts";

test("any text is read back with its key and name", async () => {
  const key = SealingKey.generate();
  await fc.assert(
    fc.property(fc.string({ unit: "binary" }), fc.string(), (text, name) => {
      const sealed = key.seal(text, name);
      assert.ok(isSealed(sealed));
      assert.equal(sealedWith(sealed), key.id);
      // After a restart the key is another object.
      assert.equal(new SealingKey(key.secret).open(sealed, name), text);
    }),
  );
});

test("equal texts differ once encrypted, and no nonce is used twice", () => {
  const key = SealingKey.generate();
  const sealed = Array.from({ length: 1_000 }, () => key.seal("same", "name"));
  const nonces = sealed.map((text) => text.split(":").slice(3, 5).join());
  assert.equal(new Set(nonces).size, sealed.length);
  assert.equal(new Set(sealed).size, sealed.length);
  const [other] = new SealingKey(key.secret).seal("same", "name").split(":").slice(3);
  assert.ok(!nonces.some((nonce) => nonce.startsWith(String(other))));
});

test("another key, another name or a changed text is refused", () => {
  const key = SealingKey.generate();
  const sealed = key.seal("text", "secret/a");
  assert.throws(() => SealingKey.generate().open(sealed, "secret/a"), SealedTextError);
  assert.throws(() => key.open(sealed, "secret/b"), SealedTextError);
  for (const changed of [`${sealed.slice(0, -4)}AAA=`, sealed.slice(0, 60), "sealed:1:x"]) {
    assert.throws(() => key.open(changed, "secret/a"), SealedTextError);
  }
});
