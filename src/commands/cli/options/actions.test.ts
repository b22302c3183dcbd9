import assert from "node:assert/strict";
import { test } from "node:test";
import { loadCommands } from "../commands.ts";
import { actionWords, unusedFlagWarnings } from "./actions.ts";

const commands = await loadCommands();

function warningsOf(line: string): readonly string[] {
  const [name = "", ...words] = line.split(" ");
  const [, command] = commands.find(([each]) => each === name) ?? assert.fail(line);
  return unusedFlagWarnings(name, command, words);
}

/** A command line, its flag without effect, and the action that the warning names. */
const UNUSED = [
  ["import start web --from a --only web", "only", "import start"],
  ["import --last copy a", "last", "import copy"],
  ["import host a --token t --advertise-addr=b", "advertise-addr", "import host"],
  ["import copy a --save f --only web", "only", "import copy --save"],
  ["import start web --save f --from a", "save", "import start"],
  ["acme retry --format json", "format", "acme retry"],
  ["acme dns a.test --remove --provider p", "provider", "acme dns --remove"],
  ["backup f --check --allow-outdated", "allow-outdated", "backup --check"],
  ["daemon --dns-listen none --dns-zone z", "dns-zone", "daemon --dns-listen none"],
  ["docker-socket --host h", "host", "docker-socket"],
  ["lb nginx web --slots 5", "slots", "lb nginx"],
  ["lb haproxy web --way mesh --zone z", "zone", "lb --way mesh"],
  ["rebalance --dry-run --detach", "detach", "rebalance --dry-run"],
  ["stats --format json --by node", "by", "stats --format json"],
  ["trace web --format=json --verbose", "verbose", "trace --format json"],
  ["volume move a n2 --format json", "format", "volume move"],
] as const;

test("a flag without effect gets a warning that names the action", () => {
  for (const [line, flag, action] of UNUSED) {
    assert.deepEqual(warningsOf(line), [`--${flag} has no effect in 'weft ${action}'`]);
  }
  assert.deepEqual(warningsOf("stats --format table --by node"), []);
});

test("a flag that suggests another action is refused", () => {
  for (const [line, owner] of [
    ["acme disable --revoke", "acme renew"],
    ["acme --email a", "acme enable"],
    ["volume ls --from n1", "volume move"],
    ["volume forget a n1 --force", "volume return"],
  ] as const) {
    assert.throws(
      () => warningsOf(line),
      new RegExp(`nothing was done. It belongs to 'weft ${owner}'`),
    );
  }
});

test("no example of the help gets a warning", () => {
  for (const [name, { examples = [] }] of commands) {
    for (const example of examples.filter((line) => line.startsWith(`weft ${name} `))) {
      assert.deepEqual(warningsOf(example.replaceAll(/^weft | [|>].*/g, "")), [], example);
    }
  }
});

test("each action of a usage line is declared, and each option belongs to one", () => {
  for (const [name, command] of commands) {
    const { operands = "", options = {}, actions = {} } = command;
    // Words in inner brackets are an action's own operands, and so are those after a first operand.
    const inUsage =
      operands.replaceAll(/ \[[a-z|]+\]|--\w+|^[A-Z]+ [a-z|]+$/g, "").match(/[a-z][a-z-]+/g) ?? [];
    assert.deepEqual(new Set(actionWords(command)), new Set(inUsage), name);
    if (inUsage.length === 0) continue;
    const used = inUsage.flatMap((word) => actions[word]?.options ?? []);
    assert.deepEqual(new Set(used), new Set(Object.keys(options)), name);
  }
});
