import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../command.ts";
import { loadCommands } from "../commands.ts";
import { commandHelp, describeOptions, overviewHelp } from "./help.ts";

const OPTIONS = {
  "data-dir": { kind: "string", value: "DIR", env: "T_DIR", help: "state", default: "/var/lib/t" },
  force: { kind: "boolean", help: "confirm" },
} as const;

test("the help text has each option's value, default and variable", () => {
  const text = describeOptions(OPTIONS);
  assert.match(text, /--data-dir DIR +state \(default \/var\/lib\/t; T_DIR\)/);
  assert.match(text, /--force +confirm$/m);
});

test("a command's help has its usage, options, exit statuses and examples", () => {
  const command: Command = {
    summary: "Try it",
    operands: "[NAME]",
    description: ["First.", "Second."],
    options: OPTIONS,
    exitStatuses: { 0: "done" },
    examples: ["weft try"],
    run: async () => 0,
  };
  assert.match(
    commandHelp("try", command),
    /^Usage: weft try \[NAME\] \[OPTIONS\]\n\nFirst\.\n\nSecond\.\n\nOptions:\n[^]*\n\nExit status:\n {2}0 {2}done\n\nExamples:\n {2}weft try\n$/,
  );
});

test("all help texts fit a terminal of 100 columns", async () => {
  const commands = await loadCommands();
  const texts = [
    overviewHelp(commands, "/usr/share/doc/weft/README.md"),
    ...commands.map(([name, command]) => commandHelp(name, command)),
  ];
  const wide = texts.flatMap((text) => text.split("\n")).filter((line) => line.length > 100);
  assert.deepEqual(wide, []);
});

test("the overview begins with the daily commands, and lists each command once", async () => {
  const commands = await loadCommands();
  const text = overviewHelp(commands, "/usr/share/doc/weft/README.md");
  assert.match(text, /\[OPTIONS\]\n\nDaily work:\n {2}deploy /);
  assert.match(text, /\nThe manual begins at \/usr\/share\/doc\/weft\/README\.md\n$/);
  for (const [name] of commands) assert.equal(text.split(`\n  ${name}  `).length, 2, name);
});
