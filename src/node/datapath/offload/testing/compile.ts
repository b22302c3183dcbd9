/** Compiles the datapath's eBPF programs with Debian 12's clang-14, llvm-14 and libbpf-dev. Other versions give other bytes. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { DEFINITIONS } from "./constants.ts";

const ROOT = new URL("../../../../..", import.meta.url).pathname;

/** Each source file, and the module that contains its object file. */
export const PROGRAMS = ["offload/forward.c", "overlay/frames.c", "requests/http1.c"].map(
  (name) => {
    const source = join(ROOT, "src/node/datapath", name);
    return { name, source, module: join(dirname(source), "gen", `${basename(name, ".c")}.ts`) };
  },
);

/** The object file of a source file. */
export function compile(source: string): Buffer {
  const directory = mkdtempSync(join(tmpdir(), "weft-offload-"));
  const object = join(directory, "program.o");
  const include = `-I/usr/include/${process.arch === "arm64" ? "aarch64" : "x86_64"}-linux-gnu`;
  const warnings = ["-Wall", "-Wextra", "-Werror"];
  // The object names its source files. It must not depend on where the repository is.
  const names = [`-ffile-prefix-map=${ROOT}=`, "-ffile-compilation-dir=."];
  const options = ["-target", "bpf", "-mcpu=v3", "-O2", "-g", ...names, ...warnings, include];
  try {
    run("clang-14", [...options, ...DEFINITIONS, "-c", source, "-o", object]);
    // Remove what only debuggers use. libbpf needs the types, to adapt the program to the running kernel.
    run("llvm-strip-14", ["-g", object]);
    run("llvm-objcopy-14", ["--remove-section=.rel.BTF", "--remove-section=.rel.BTF.ext", object]);
    return readFileSync(object);
  } finally {
    rmSync(directory, { recursive: true });
  }
}

function run(program: string, args: readonly string[]): void {
  execFileSync(program, args, { cwd: ROOT, stdio: "inherit" });
}
