import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import * as engine from "./engine-objects.ts";
import * as swarm from "./swarm-objects.ts";

const DECODERS = Object.values({ ...engine, ...swarm });

/** JSON with the keys that a decoded value has, at every depth. Random keys would reach no field. */
function jsonLike(decoded: unknown): fc.Arbitrary<unknown> {
  const any = fc.jsonValue({ maxDepth: 1 });
  if (typeof decoded !== "object" || decoded === null) return any;
  if (Array.isArray(decoded))
    return fc.oneof(any, fc.array(jsonLike(decoded[0]), { maxLength: 2 }));
  const fields = Object.entries(decoded).map(([key, value]) => [key, jsonLike(value)] as const);
  return fc.oneof(any, { arbitrary: fc.record(Object.fromEntries(fields)), weight: 4 });
}

test("any JSON value decodes, and stays as it is", async () => {
  for (const decode of DECODERS) {
    const property = fc.property(jsonLike(decode([{}])), (value) => {
      const before = JSON.stringify(value);
      decode(value);
      assert.equal(JSON.stringify(value), before);
    });
    await fc.assert(property, { seed: 1, numRuns: 50 });
  }
});

test("a field of another type is absent, and its neighbours stay", () => {
  const given = { Id: "a", State: 1, Names: [null, "/web"], Labels: ["x"], NetworkSettings: null };
  const [bad, row] = engine.decodeContainerRows([null, given]);
  assert.ok(bad !== undefined && row !== undefined);
  assert.deepEqual([bad.Id, row.Id, row.State, row.Names], ["", "a", "", ["/web"]]);
  assert.deepEqual({ ...row.Labels }, {});
  assert.equal(row.NetworkSettings.Networks["constructor"], undefined);
});

test("labels may have any name, and `raw` has unknown fields and no defaults", () => {
  const Labels = '{"constructor":"a","prototype":"b","__proto__":"c"}';
  const given = `{"Labels":${Labels},"Later":[1],"Mode":null}`;
  const spec = swarm.decodeServiceSpec(JSON.parse(given));
  assert.equal(JSON.stringify({ ...spec.Labels }), Labels);
  assert.equal(JSON.stringify(spec.raw), given);
});
