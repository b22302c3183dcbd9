/** Every action of a command with `--dry-run` either refuses that flag, or only reads. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync, readdirSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { loadCommands } from "./commands.ts";
import { actionWords } from "./options/actions.ts";

const READING = [
  "rebalance",
  "import copy SOCKET",
  "import copy SOCKET --run --advertise-addr 127.0.0.1",
];
const REFUSED = [
  "rebalance --stop",
  "import copy SOCKET --save saved.json",
  "import start web --from SOCKET",
  "import start web --from SOCKET --back",
  "import host 127.0.0.1 --token SWMTKN-1-a-b --last --docker-host SOCKET --data-dir .",
];

/** The answers of a cluster without objects. Other paths are empty lists. */
const ANSWERS: Readonly<Record<string, object>> = {
  swarm: { ID: "old", Version: { Index: 1 }, Spec: {} },
  node: { LocalNodeState: "inactive" },
  host: { Name: "host", Labels: { "com.docker.swarm.predefined": "true" } },
  bridge: { Name: "bridge", Labels: { "com.docker.swarm.predefined": "true" } },
  plan: { Moves: [], Staying: [] },
};

async function dryRun(line: string) {
  using directory = mkdtempDisposableSync(join(tmpdir(), "dry-run-"));
  const methods = new Set<string>();
  await using server = createServer(({ method = "", url = "" }, response) => {
    methods.add(method);
    response.setHeader("Content-Type", "application/json");
    response.end(JSON.stringify(ANSWERS[/(\w+)(\?|$)/.exec(url)?.[1] ?? ""] ?? []));
  });
  const socket = join(directory.path, "api.sock");
  await once(server.listen(socket), "listening");
  const words = `${line} --host SOCKET --dry-run`
    .split(" ")
    .map((word) => (word === "SOCKET" ? `unix://${socket}` : word));
  const { promise, resolve } = Promise.withResolvers<string>();
  const child = execFile(
    process.execPath,
    [join(import.meta.dirname, "main.ts"), ...words],
    { cwd: directory.path },
    (_error, out, text) => resolve(out + text),
  );
  const errors = await promise;
  assert.deepEqual(readdirSync(directory.path), ["api.sock"]);
  return { status: child.exitCode, methods: [...methods], errors };
}

for (const line of READING) {
  test(`'weft ${line} --dry-run' only reads`, async () => {
    const { status, methods, errors } = await dryRun(line);
    assert.deepEqual([status, methods], [0, ["GET"]], errors);
  });
}

for (const line of REFUSED) {
  test(`'weft ${line} --dry-run' is refused before any request`, async () => {
    const { status, methods, errors } = await dryRun(line);
    assert.deepEqual([status, methods], [2, []], errors);
    assert.match(errors, /--dry-run/);
  });
}

test("each action of each command with --dry-run is tried", async () => {
  const actions = (await loadCommands())
    .filter(([, { options = {} }]) => "dry-run" in options)
    .flatMap(([name, command]) => {
      const words = actionWords(command);
      return words.length === 0 ? name : words.map((word) => `${name} ${word}`);
    });
  const tried = [...READING, ...REFUSED].map((line) => /^\w+( [a-z]+)?/.exec(line)?.[0]);
  // `weft setup` asks no daemon. set-up-cluster.test.ts has its dry run.
  // `weft deploy` and `weft rollback` post their questions. test/e2e/slow/deploy-cases.ts has their dry runs.
  assert.deepEqual(new Set(actions), new Set([...tried, "setup", "deploy", "rollback"]));
});
