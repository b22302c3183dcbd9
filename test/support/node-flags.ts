/** The flags of Node.js for test files. A run starts hundreds of processes, so their start is a large part of its cost. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A larger young generation saves garbage collections, and takes memory. */
const HEAP = "--max-semi-space-size=64";

/** conda-forge's Node.js has no startup snapshot. For such a build, this function writes a temporary one. */
export function nodeFlags(): readonly string[] {
  const build: Readonly<Record<string, unknown>> = process.config.variables;
  if (build["node_use_node_snapshot"] !== false) return [HEAP];
  const directory = mkdtempSync(join(tmpdir(), "weft-snapshot-"));
  process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
  const program = join(directory, "empty.cjs");
  writeFileSync(program, "");
  const flags = [HEAP, `--snapshot-blob=${join(directory, "snapshot.blob")}`];
  execFileSync(process.execPath, [...flags, "--build-snapshot", program]);
  return flags;
}
