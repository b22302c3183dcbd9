import assert from "node:assert/strict";
import { it } from "node:test";
import { privileges } from "./privileges.ts";

const decode = (value: unknown) => privileges.decode(value, { struct: "ContainerSpec", path: [] });

it("is decoded and encoded field by field", () => {
  const wire = {
    CredentialSpec: { File: "a.json" },
    SELinuxContext: { Disable: true, User: "u", Role: "r", Type: "t", Level: "s0" },
    Seccomp: { Mode: "custom", Profile: "e30=" },
    AppArmor: { Mode: "disabled" },
    NoNewPrivileges: true,
  };
  assert.deepEqual(privileges.encode(decode(wire)), wire);
});

it("is absent when the client omits it", () => {
  assert.deepEqual(decode({ CredentialSpec: null, SELinuxContext: null }), {});
  assert.deepEqual(decode({ CredentialSpec: { File: "", Config: "" } }), {});
});

it("has the default for an unknown mode, as in Docker", () => {
  const decoded = decode({ Seccomp: { Mode: "off" }, AppArmor: { Mode: "x" } });
  assert.deepEqual(decoded, { seccomp: { mode: "default" }, appArmor: { mode: "default" } });
});

const refused: readonly (readonly [string, unknown, RegExp])[] = [
  ["no base64", { Seccomp: { Mode: "custom", Profile: "{}" } }, /illegal base64/],
];
for (const [what, value, message] of refused) {
  it(`refuses ${what}`, () => assert.throws(() => decode(value), { message }));
}
