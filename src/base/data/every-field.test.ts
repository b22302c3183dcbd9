import assert from "node:assert/strict";
import { test } from "node:test";
import { noOtherField, sameFields, whole } from "./every-field.ts";

interface Port {
  readonly port: number;
  readonly name?: string;
  readonly ends?: readonly { readonly kind: "task" | "node"; readonly weight?: number }[];
}

test("a decoder compiles only with every field and word, at any depth", () => {
  const end = { kind: "task" as "task" | "node", weight: 1 };
  const made = { port: 80, name: "web", ends: [end] };
  assert.equal(whole<Port>()(made), made);
  // @ts-expect-error `name` is dropped.
  whole<Port>()({ port: 80, ends: [end] });
  // @ts-expect-error `weight` is dropped.
  whole<Port>()({ ...made, ends: [{ kind: end.kind }] });
  // @ts-expect-error The kind "node" is dropped.
  whole<Port>()({ ...made, ends: [{ kind: "task", weight: 1 }] });
  const { port: _port, ends: _ends, ...rest }: Port = made;
  // @ts-expect-error `name` is left.
  noOtherField(rest);
});

test("a comparison names every field, and reads only the compared ones", () => {
  // @ts-expect-error `name` has no entry.
  sameFields<Port>({ port: "compared", ends: "ignored" });
  const same = sameFields<Port>({ port: "compared", name: "compared", ends: "ignored" });
  assert.ok(same({ port: 80 }, { port: 80, ends: [] }));
  assert.ok(same(undefined, undefined));
  assert.ok(!same({ port: 80 }, { port: 80, name: "web" }));
  assert.ok(!same({ port: 80 }, undefined));
});
