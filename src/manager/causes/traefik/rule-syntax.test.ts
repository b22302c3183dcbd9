import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { hasOtherHosts, matchOf } from "./rule-matches.ts";
import { parseRule, type Rule } from "./rule-syntax.ts";

const SAMPLE = { host: "a.shop.test", path: "/api/v1" };

test("rules are read as users of Traefik 2 and 3 write them", () => {
  for (const [text, expected] of [
    ["Host(`b.test`, `A.Shop.test.`,)", "yes"],
    ['host("a.shop.test")&&\n  PATHPREFIX("/x","/ap")\n', "yes"],
    ["HostHeader(`a.shop.test`) || Host(`b.test`) && Path(`/api`)", "yes"],
    ["(Host(`a.shop.test`) || Host(`b.test`)) && Path(`/api`)", "no"],
    ["!PathPrefix(`/api`) && Method(`GET`)", "no"],
    ["Host(`a.shop.test`) && !Headers(`X-A`, `) || (`)", "maybe"],
    ["HostRegexp(`{name:(a|b)}.shop.test`)", "maybe"],
    ["HostRegexp(`{name:.+}.wiki.test`)", "no"],
    ['HostRegexp("^\\\\w\\\\.shop\\\\.test$")', "maybe"],
    ["HostRegexp(`^a\\.shop\\.test$`)", "yes"],
    ["HostRegexp(`a.shop.test|b.test`)", "maybe"],
    ["Host(`*.shop.test`)", "maybe"],
    ["Path(`/api/{version:v[0-9]+}`)", "maybe"],
    ["PathRegexp(`^/apis?/`)", "maybe"],
    ["PathRegexp(`^/admin|^/api`)", "maybe"],
    ["PathRegexp(`^/admin/(a|b)`)", "no"],
  ] as const)
    assert.equal(matchOf(parseRule(text) ?? assert.fail(text), SAMPLE), expected, text);
});

test("malformed rules and endless nesting give no rule", () => {
  const endless = ["(", "!", '"\\', "Host(`a`)&&"].map((part) => part.repeat(50_000));
  for (const text of [
    "",
    "Host:a.test",
    "Host('a')",
    "Host()",
    "Host(`a)",
    "Host(`a`))",
    ...endless,
  ])
    assert.equal(parseRule(text), undefined);
});

const { rule: rules } = fc.letrec<{ rule: Rule }>((tie) => ({
  rule: fc.oneof(
    { maxDepth: 4 },
    fc
      .tuple(fc.constantFrom("host", "hostregexp", "path", "pathregexp", "query"), fc.string())
      .map(([name, value]): Rule => ({ kind: "matcher", name, value })),
    tie("rule").map((rule): Rule => ({ kind: "!", rules: [rule] })),
    fc
      .tuple(fc.constantFrom("&&", "||"), fc.array(tie("rule"), { minLength: 2, maxLength: 3 }))
      .map(([kind, parts]): Rule => ({ kind, rules: parts })),
  ),
}));

function textOf(rule: Rule): string {
  if (rule.kind === "!") return `!${textOf(rule.rules[0])}`;
  if (rule.kind !== "matcher") return `(${rule.rules.map(textOf).join(` ${rule.kind} `)})`;
  return `${rule.name}(${rule.value.includes("`") ? JSON.stringify(rule.value) : `\`${rule.value}\``})`;
}

test("each rule is read back from its text", async () => {
  await fc.assert(
    fc.property(rules, (rule) => assert.deepEqual(parseRule(textOf(rule)), rule)),
    { numRuns: 500 },
  );
});

test("a damaged text gives no rule, or one that can be written and matched", async () => {
  const damage = fc.string({ unit: fc.constantFrom(...'()!&|,`"\\{} a'.split("")), maxLength: 3 });
  const property = fc.property(
    rules.map(textOf),
    fc.nat(),
    fc.nat(3),
    damage,
    (text, place, lost, added) => {
      const at = place % text.length;
      const rule = parseRule(text.slice(0, at) + added + text.slice(at + lost));
      if (rule === undefined) return;
      assert.deepEqual(parseRule(textOf(rule)), rule);
      assert.doesNotThrow(() => [matchOf(rule, SAMPLE), hasOtherHosts(rule)]);
    },
  );
  await fc.assert(property, { numRuns: 2_000 });
});
