/** The product has one reader of the host's network, and declares each constant of the kernel's interfaces once. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const SRC = join(import.meta.dirname, "..");
const NOT_PRODUCT = /\.test\.ts$|(?:^|\/)(?:testing|recorded|gen|lab)\//;
const SOURCES = globSync("**/*.ts", { cwd: SRC })
  .filter((file) => !NOT_PRODUCT.test(file))
  .map((file) => ({ file, text: readFileSync(join(SRC, file), "utf8") }));

const filesWith = (pattern: RegExp) =>
  SOURCES.filter(({ text }) => pattern.test(text)).map(({ file }) => file);

test("only src/kernel/routes reads the host's links, addresses and routes", () => {
  assert.deepEqual(filesWith(/\bnetworkInterfaces\b|\/net\/(?:route|ipv6_route|fib_trie)\b/), []);
  assert.deepEqual(filesWith(/\/proc\/net\/(?:dev|if_inet6)\b|\/sys\/class\/net\b/), [
    "kernel/routes/links.ts",
  ]);
});

test("each constant of sockets and netlink is declared once", () => {
  const declaration =
    /\bconst ((?:AF|IPPROTO|SO|SOL|SOCK|MSG|NETLINK|NLM|NFNL|NFPROTO|RT[AMN]|IF[AF]|IFLA|CTA)_\w+) =/g;
  const declared = SOURCES.flatMap(({ file, text }) =>
    Array.from(text.matchAll(declaration), ([, name]) => ({ name, file })),
  );
  const byName = Map.groupBy(declared, ({ name }) => name);
  assert.equal(byName.get("IPPROTO_TCP")?.[0]?.file, "kernel/system/sockets.ts");
  assert.deepEqual([...byName.values()].filter((places) => places.length > 1).flat(), []);
});
