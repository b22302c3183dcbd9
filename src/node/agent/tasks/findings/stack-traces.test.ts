import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { lastLines } from "./program-output.ts";

const many = (frame: string) => frame.repeat(30);

const NODE_CRASHES = [
  ["an error", 'throw new Error("no " + "URL")', "Error: no URL"],
  ["a missing module", 'require("left-out")', "Error: Cannot find module 'left-out'"],
  [
    "an error with properties",
    'throw Object.assign(new TypeError("no " + "table"), { ...[..."abcdefghijklmnopqrstuvwxyz"] })',
    "TypeError: no table",
  ],
  [
    "the cause of an error",
    'throw new Error("start", { cause: new RangeError("no " + "port") })',
    "  [cause]: RangeError: no port",
  ],
  [
    "an error of the system",
    'require("fs").readFile("/left-out", (error) => { throw error })',
    "[Error: ENOENT: no such file or directory, open '/left-out']",
  ],
] as const;
for (const [name, program, error] of NODE_CRASHES) {
  test(`a crash of Node.js shows ${name}, and no frame`, () => {
    const { stderr } = spawnSync(process.execPath, ["-e", program], { encoding: "utf8" });
    const lines = lastLines(stderr, []);
    assert.ok(lines.includes(error), lines.join("\n"));
    assert.doesNotMatch(lines.join("\n"), /^ +at |Node\.js v/m);
  });
}

const CRASHES: Readonly<Record<string, readonly [output: string, shown: readonly string[]]>> = {
  Python: [
    `Traceback (most recent call last):\n${many('  File "/app/a.py", line 3, in f\n    f()\n    ~^^\n')}KeyError: 'URL'\n`,
    ["KeyError: 'URL'"],
  ],
  Java: [
    `Exception in thread "main" java.lang.IllegalStateException: no pool\n${many("\tat a.B.c(B.java:3) ~[a.jar:1]\n")}Caused by: java.io.IOException: no URL\n${many("\tat a.B.d(B.java:9)\n")}\t... 30 more\n`,
    [
      'Exception in thread "main" java.lang.IllegalStateException: no pool',
      "Caused by: java.io.IOException: no URL",
    ],
  ],
  Go: [
    `panic: no URL\n\ngoroutine 1 [running]:\n${many("main.(*App).run(0xc000012345, {0x4b, 0x2})\n\t/src/main.go:12 +0x1d\nmain.f(...)\n\t/src/main.go:3\n")}created by main.main in goroutine 1\n\t/src/main.go:20 +0x25\n`,
    ["panic: no URL"],
  ],
  Ruby: [
    `/usr/local/bundle${many("/gems/a")}/env.rb:4:in 'fetch': key not found: "URL" (KeyError)\n${many("\tfrom /app/a.rb:4:in `block in <main>'\n/app/Rakefile:2:in 'Kernel#load'\n")}`,
    [`env.rb:4:in 'fetch': key not found: "URL" (KeyError)`],
  ],
  PHP: [
    `PHP Fatal error:  Uncaught Exception: no URL in /app/a.php:3\nStack trace:\n${many("#0 /app/a.php(7): f()\n")}#30 {main}\n  thrown in /app/a.php on line 3\n`,
    ["PHP Fatal error:  Uncaught Exception: no URL in /app/a.php:3"],
  ],
  Rust: [
    `thread 'main' panicked at src/main.rs:2:5:\nno URL\nstack backtrace:\n${many("   1: app::main\n             at ./src/main.rs:2:5\n")}note: Some details are omitted, run with \`RUST_BACKTRACE=full\` for a verbose backtrace.\n`,
    ["thread 'main' panicked at src/main.rs:2:5:", "no URL"],
  ],
};
for (const [language, [output, shown]] of Object.entries(CRASHES)) {
  test(`a crash in ${language} shows its error without the trace`, () => {
    assert.deepEqual(lastLines(`starting\n${output}`, []), ["starting", ...shown]);
  });

  test(`an error in ${language} stays although a supervisor's lines follow it`, () => {
    const lines = lastLines(`${output}1\n2\n3\n4\n5\n6\nexiting\n`, []);
    assert.deepEqual([lines[0] === "3", lines.length, lines.at(-1)], [false, 5, "exiting"]);
    assert.ok(lines.includes(shown.at(-1) ?? ""), lines.join("\n"));
  });
}

test("an error long before the end is left out", () => {
  assert.deepEqual(
    lastLines(`Error: connection refused\n${many("ok\n")}`, []),
    Array(5).fill("ok"),
  );
});

test("a log that has only frames shows those", () => {
  assert.deepEqual(lastLines("  at f (a.js:1:1)\n", []), ["  at f (a.js:1:1)"]);
});
