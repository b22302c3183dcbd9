/** A lab removes its files at its end. With WEFT_LAB_LOGS, the logs that explain a failure are in that directory, and stay. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { RUN_ROOT } from "./directories.ts";

/**
 * Makes a log that has not begun yet a link to a file such as `ID.n1.daemon.log`. A copy at the lab's end would be missing
 * after a SIGKILL.
 */
export function keepLog(file: string): void {
  const directory = process.env["WEFT_LAB_LOGS"];
  if (directory === undefined) return;
  mkdirSync(directory, { recursive: true });
  symlinkSync(join(resolve(directory), relative(RUN_ROOT, file).replaceAll("/", ".")), file);
}
