/** The flags of Node.js for test files. A run starts hundreds of processes, so their start is a large part of its cost. */
import { execFileSync } from "node:child_process";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** A larger young generation saves garbage collections, and takes memory. */
const HEAP = "--max-semi-space-size=64";

/** Writes a snapshot of a started Node.js to the directory if this build has none, as conda-forge's. */
export function nodeFlags(directory: string): readonly string[] {
  const build: Readonly<Record<string, unknown>> = process.config.variables;
  if (build["node_use_node_snapshot"] !== false) return [HEAP];
  mkdirSync(directory, { recursive: true });
  const [program, snapshot] = [join(directory, "empty.cjs"), join(directory, "snapshot.blob")];
  // Another run may read the snapshot meanwhile.
  const unfinished = `${snapshot}.${process.pid}`;
  writeFileSync(program, "");
  execFileSync(process.execPath, [
    HEAP,
    "--snapshot-blob",
    unfinished,
    "--build-snapshot",
    program,
  ]);
  renameSync(unfinished, snapshot);
  return [HEAP, `--snapshot-blob=${snapshot}`];
}
