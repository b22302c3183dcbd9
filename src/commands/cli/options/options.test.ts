import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { UsageError } from "../usage-error.ts";
import { type OptionTable, readOptions, splitWords } from "./options.ts";

const table = {
  config: { kind: "string", env: "T_CONFIG", help: "config file", value: "FILE" },
  host: { kind: "strings", env: "T_HOST", help: "socket", default: ["unix:///a"] },
  "data-dir": { kind: "string", env: "T_DIR", help: "state", default: "/var/lib/t" },
  force: { kind: "boolean", help: "do it" },
} as const satisfies OptionTable;

function withConfig(text: string, use: (path: string) => void): void {
  const directory = mkdtempSync(join(tmpdir(), "weft-options-"));
  try {
    writeFileSync(join(directory, "config.json"), text);
    use(join(directory, "config.json"));
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("a flag overrides the variable, then come the config file and the default", () => {
  withConfig(`{"data-dir":"/file","host":["unix:///file"],"force":true}`, (configFile) => {
    const all = readOptions(table, {
      words: ["--data-dir", "/flag"],
      env: { T_DIR: "/env" },
      configFile,
    });
    assert.equal(all["data-dir"], "/flag");
    assert.deepEqual(all.host, ["unix:///file"]);
    assert.equal(all.force, true);
    assert.equal(
      readOptions(table, { words: [], env: { T_DIR: "/env" }, configFile })["data-dir"],
      "/env",
    );
    assert.equal(readOptions(table, { words: [], env: {} })["data-dir"], "/var/lib/t");
  });
});

test("a variable may come from a file with Windows' line ends", () => {
  const { "data-dir": dataDir } = readOptions(table, { words: [], env: { T_DIR: "/env\r" } });
  assert.equal(dataDir, "/env");
});

test("an empty variable counts as unset", () => {
  const env = { T_CONFIG: "", T_HOST: "", T_DIR: "" };
  const { host, "data-dir": dataDir } = readOptions(table, { words: [], env });
  assert.deepEqual({ host, dataDir }, { host: ["unix:///a"], dataDir: "/var/lib/t" });
});

test("an unknown option and a value of the wrong type are refused by name", () => {
  const refused = (words: string[], text: string, expected: RegExp) =>
    withConfig(text, (path) =>
      assert.throws(
        () => readOptions(table, { words, env: {}, configFile: path }),
        (error: Error) => error instanceof UsageError && expected.test(error.message),
      ),
    );
  refused(["--nope"], "{}", /Unknown option '--nope'/);
  refused(["stray"], "{}", /stray/);
  refused([], `{"nope":1}`, /unknown key "nope"/);
  refused([], `{"Data_Dir":"/x"}`, /unknown key "Data_Dir" .*\. Did you mean 'data-dir'\?$/);
  refused([], `{"force":"yes"}`, /"force".*true or false/);
  refused([], `{"hosts":[]}`, /unknown key "hosts" .* Did you mean 'host'/);
  refused([], `{"constructor":1}`, /unknown key "constructor"/);
  refused([], `{"host":1}`, /"host".*list of strings/);
  refused([], `[`, /not JSON/);
  refused([], "", /config file: cannot read .*: the file is empty, .* \{\} for the defaults/);
  refused(["--config", "/nonexistent/x"], "{}", /config file: cannot read \/nonexistent\/x: /);
});

test("the config file may have one value without a list", () => {
  withConfig(`{"host":"unix:///x"}`, (configFile) => {
    assert.deepEqual(readOptions(table, { words: [], env: {}, configFile }).host, ["unix:///x"]);
  });
});

for (const [typed, meant] of [
  ["--datadir", "--data-dir"],
  ["--hots", "--host"],
  ["-host", "--host"],
  ["-H", "--host"],
  ["--json", "--format json"],
  ["--hepl", "--help"],
] as const) {
  test(`the flag ${typed} is refused with the suggestion ${meant}`, () => {
    const flags = { ...table, format: { kind: "string", help: "", value: "table|json" } } as const;
    const message = `Unknown option '${typed}'. Did you mean '${meant}'?`;
    assert.throws(() => splitWords(flags, ["web", typed, "x"]), { message });
    assert.throws(() => readOptions(flags, { words: [`${typed}=x`], env: {} }), { message });
  });
}
