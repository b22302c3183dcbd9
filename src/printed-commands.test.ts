/** Finds commands in messages that get a value without `command` or `commandLine`, which quote it. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { parse } from "acorn";
import { simple } from "acorn-walk";
import { transformSync } from "esbuild";

/** Test code, generated code, and the help, whose values are the names of Weft's own commands. */
const OTHERS = /(?:^|\/)(?:lab|testing|gen|help)\/|\.(?:test|d)\.ts$/;
/** The first runs its commands itself. The second prints a loop with a shell variable, and port numbers in it. */
const SCRIPTS = ["commands/setup/remote-host.ts", "commands/setup/closed-ports.ts"];
const VALUE = "\0";
const PROGRAM =
  "(?:weft|docker|ssh|sudo|systemctl|journalctl|sysctl|modprobe|ethtool|ufw|ip6?tables|firewall-cmd|chown|chmod|mkdir|rm|mv|cp|cat|curl)";
const COMMANDS = [
  // Quotes enclose a command.
  `(['"])(?:${PROGRAM}|ip|nft|ss) (?:(?!\\1).)*${VALUE}`,
  // Without quotes it ends at a punctuation mark. "weft why: …" is the prefix of an error.
  `(?:^ *|: |\\(|(?:[Rr]un|with) )${PROGRAM} (?:(?![.,:;] |[)']).)*${VALUE}(?!: )`,
].map((pattern) => new RegExp(pattern, "m"));

/** The templates with such a command. Constants count as text. */
function unquotedCommands(source: string, loader: "ts" | "tsx" = "ts"): readonly string[] {
  if (!new RegExp(`\\b(?:${PROGRAM}|ip|nft|ss) .*\\$\\{`).test(source)) return [];
  const { code } = transformSync(source, { loader });
  const found: string[] = [];
  simple(parse(code, { ecmaVersion: "latest", sourceType: "module" }), {
    TemplateLiteral({ quasis, expressions, start, end }) {
      const values = expressions.map((value) =>
        value.type === "Identifier" && /^[A-Z_]+$/.test(value.name) ? value.name : VALUE,
      );
      const text = quasis.map(({ value }, at) => `${value.cooked}${values[at] ?? ""}`).join("");
      if (COMMANDS.some((pattern) => pattern.test(text))) found.push(code.slice(start, end));
    },
  });
  return found;
}

it("the search finds a value in a command, and none beside it", () => {
  const count = (text: string) =>
    unquotedCommands(`f(\`${text.replace("NAME", `\${name}`)}\`)`).length;
  for (const text of ["run 'weft why NAME'", 'see "docker ps NAME"', "there: docker rm NAME"]) {
    assert.equal(count(text), 1, text);
  }
  for (const text of ["run 'weft doctor' on NAME", "weft why: NAME"])
    assert.equal(count(text), 0, text);
});

it("no message puts a value into a command by itself", () => {
  const files = globSync("**/*.{ts,tsx}", { cwd: import.meta.dirname }).filter(
    (file) => !OTHERS.test(file) && !SCRIPTS.includes(file),
  );
  assert.ok(files.includes("manager/causes/progress.ts"));
  const found = files.flatMap((file) => {
    const source = readFileSync(join(import.meta.dirname, file), "utf8");
    return unquotedCommands(source, file.endsWith("x") ? "tsx" : "ts").map(
      (text) => `${file}: ${text}`,
    );
  });
  assert.ok(found.length === 0, `use base/text/shell-command.ts in:\n${found.join("\n")}`);
});
