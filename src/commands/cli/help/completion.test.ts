/** The scripts are loaded into the shells themselves where those are installed. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { loadCommands } from "../commands.ts";
import { COMPLETIONS } from "./completion.ts";
import { manPage } from "./man-page.ts";

/** The shell's output; undefined when it is not installed. */
function runShell(argv: readonly [string, ...string[]], input = ""): string | undefined {
  const [shell, ...args] = argv;
  const { error, stdout, stderr } = spawnSync(shell, args, { input, encoding: "utf8" });
  return error === undefined ? stdout + stderr : undefined;
}

/** In place of Docker's CLI. */
const SERVICES = "echo db; echo web";

const CASES: readonly (readonly [words: readonly string[], offered: readonly string[]])[] = [
  [["weft", "mes"], ["mesh"]],
  [["weft", "mesh", "--for"], ["--format"]],
  [
    ["weft", "mesh", "--format", ""],
    ["table", "json"],
  ],
  [["weft", "daemon", "--log-level", "w"], ["warn"]],
  [["weft", "lb", "h"], ["haproxy"]],
  [["weft", "help", "tr"], ["trace"]],
  [["weft", "daemon", "--data-dir", "/et"], ["/etc"]],
  [["weft", "backup", "/et"], ["/etc"]],
  [["weft", "secret", "set", "key", "/et"], ["/etc"]],
  [["weft", "why", "we"], ["web"]],
  [["weft", "lb", "nginx", "d"], ["db"]],
];

test("bash completes commands, options and values", async () => {
  const script = COMPLETIONS.bash(await loadCommands());
  for (const [words, offered] of CASES) {
    const list = words.map((word) => `'${word}'`).join(" ");
    const call = `docker() { ${SERVICES}; }; COMP_WORDS=(${list}); COMP_CWORD=${words.length - 1}; _weft 2>/dev/null; printf '%s\\n' "\${COMPREPLY[@]}"`;
    const printed = runShell(["bash", "--norc"], `${script}\n${call}\n`);
    assert.deepEqual(printed?.trim().split("\n"), offered, words.join(" "));
  }
});

test("fish completes commands, options and values", async (context) => {
  const script = COMPLETIONS.fish(await loadCommands());
  for (const [words, offered] of CASES) {
    const call = `function docker; ${SERVICES}; end; complete --do-complete='${words.join(" ")}'`;
    const printed = runShell(["fish", "--no-config", "-c", `${script}\n${call}`]);
    if (printed === undefined) return context.skip("fish is not installed");
    const names = printed
      .trim()
      .split("\n")
      .map((line) => line.replace(/\/?(\t.*)?$/, ""));
    assert.deepEqual(names.toSorted(), offered.toSorted(), words.join(" "));
  }
});

test("zsh accepts its script", async (context) => {
  const script = COMPLETIONS.zsh(await loadCommands());
  const load = `autoload -U compinit; compinit -D -u; ${script}\necho "loaded $_comps[weft]"\n`;
  const printed = runShell(["zsh", "-f"], load);
  if (printed === undefined) return context.skip("zsh is not installed");
  assert.equal(printed, "loaded _weft\n");
});

test("groff formats the man page without a warning", async (context) => {
  const input = manPage(await loadCommands(), "1.2.3");
  const argv = ["-ww", "-man", "-Tascii"];
  const { error, stdout, stderr } = spawnSync("groff", argv, { input, encoding: "utf8" });
  if (error !== undefined) return context.skip("groff is not installed");
  assert.equal(stderr, "");
  assert.match(stdout, /Weft 1\.2\.3/);
});
