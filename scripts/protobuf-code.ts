/** The TypeScript code of the .proto files, from the versions of buf and protoc-gen-es that package.json pins. */
import { execFileSync } from "node:child_process";
import { globSync } from "node:fs";
import { dirname, join, resolve } from "node:path";

export const ROOT = resolve(import.meta.dirname, "..");
const TOOLS = join(ROOT, "node_modules/.bin");

const PLUGIN = {
  local: [process.execPath, join(TOOLS, "protoc-gen-es")],
  opt: "target=ts,import_extension=ts,erasable_syntax=true",
};

/** Writes the code into `root`, for each .proto file into the folder `gen` beside it. */
export function writeProtobufCode(root: string): void {
  for (const folder of new Set(globSync("src/**/*.proto", { cwd: ROOT }).map(dirname))) {
    const template = { version: "v2", plugins: [{ ...PLUGIN, out: join(root, folder, "gen") }] };
    const args = [join(TOOLS, "buf"), "generate", "--template", JSON.stringify(template)];
    execFileSync(process.execPath, args, { cwd: join(ROOT, folder) });
  }
}
