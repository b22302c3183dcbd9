/**
 * Standard input, output and error of a program, as files without names. Node.js would pass sockets, which a program cannot
 * open as /dev/stdin, and which stay open while a process in the background has them.
 */
import { randomUUID } from "node:crypto";
import { closeSync, openSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export class ProgramFiles implements Disposable {
  readonly descriptors: [stdin: number, stdout: number, stderr: number];

  constructor(input: string | Uint8Array = "") {
    this.descriptors = [fileWith(input), fileWith(""), fileWith("")];
  }

  output(): { readonly stdout: string; readonly stderr: string } {
    // Opened again, because the program has moved the descriptor's position.
    const textOf = (fd: number) => readFileSync(`/proc/self/fd/${fd}`, "utf8");
    return { stdout: textOf(this.descriptors[1]), stderr: textOf(this.descriptors[2]) };
  }

  [Symbol.dispose](): void {
    for (const fd of this.descriptors) closeSync(fd);
  }
}

function fileWith(content: string | Uint8Array): number {
  const path = join(tmpdir(), `weft-lab-${randomUUID()}`);
  writeFileSync(path, content, { flag: "wx", mode: 0o600 });
  const fd = openSync(path, "r+");
  unlinkSync(path);
  return fd;
}
