/** A running Debian system, in which a test types commands as root. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { CommandError } from "../../src/lab/errors.ts";
import type { RunOptions, RunResult } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";

const SHELL_MS = 120_000;

/** Prints the log of Weft's units from this boot on, for the report of a failed test. */
export const FOLLOW_JOURNAL = [
  ...["journalctl", "--follow", "--boot", "--no-tail", "--output=cat"],
  ...["--unit=weft", "--unit=weft-keeper"],
];

export abstract class System {
  readonly name: string;
  readonly ip: string;

  protected constructor(name: string, ip: string) {
    this.name = name;
    this.ip = ip;
  }

  abstract run(argv: readonly string[], options?: RunOptions): Promise<RunResult>;

  /** Runs commands as a user types them. Each must succeed. Resolves with the trimmed standard output. */
  async sh(commands: string, options: RunOptions = {}): Promise<string> {
    const result = await this.run(["sh", "-ec", commands], { timeoutMs: SHELL_MS, ...options });
    succeeded([commands], result);
    return result.stdout.trim();
  }

  /** Repeats the commands until they succeed and their output matches. Resolves with that output. */
  async shows(commands: string, pattern: RegExp): Promise<string> {
    const look = async () => {
      const output = await this.sh(commands);
      assert.match(output, pattern);
      return { output };
    };
    return (await until(look, { what: `${commands} on ${this.name}` })).output;
  }

  async runOk(argv: readonly string[], options: RunOptions = {}): Promise<string> {
    return succeeded(argv, await this.run(argv, options));
  }

  async copy(file: string, to: string): Promise<void> {
    await this.runOk(["sh", "-c", 'cat > "$1"', "copy", to], { stdin: readFileSync(file) });
  }
}

export function succeeded(argv: readonly string[], { code, stdout, stderr }: RunResult): string {
  if (code !== 0) throw new CommandError(argv, code, stderr || stdout);
  return stdout + stderr;
}
