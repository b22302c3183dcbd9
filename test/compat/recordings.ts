/** The recorded answers, one file for each major version of Docker's CLI. Each version has texts of its own. */
import { existsSync, readFileSync } from "node:fs";
import { runOk } from "../../src/lab/process.ts";
import type { Recorded } from "./comparison.ts";

/** The major version of the CLI at this path. */
export async function majorOf(cli: string): Promise<number> {
  return Number(/version (\d+)\./.exec(await runOk([cli, "--version"]))?.[1]);
}

export async function recordingFile(cli: string): Promise<URL> {
  return new URL(`recorded/cli-${await majorOf(cli)}.json`, import.meta.url);
}

/** Undefined if the CLI is not installed, or its version has no recording. */
export async function recordedFor(cli: string): Promise<Recorded | undefined> {
  if (!existsSync(cli)) return undefined;
  const file = await recordingFile(cli);
  return existsSync(file) ? (JSON.parse(readFileSync(file, "utf8")) as Recorded) : undefined;
}
