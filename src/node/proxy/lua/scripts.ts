/** HAProxy's Lua scripts, which are the other files of this folder. */
import { globSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { assert } from "../../../base/assert.ts";

type Sources = Readonly<Record<string, string>>;
type Constant = string | number | Readonly<Record<string, string>>;

/** The scripts in compiled code, where scripts/build.ts puts them. */
declare const WEFT_LUA: string;

/** The text of each script, by its name. */
export const LUA_SOURCES: Sources =
  typeof WEFT_LUA === "string" ? JSON.parse(WEFT_LUA) : readSources();

/** A script with its constants. They share its first line, so HAProxy's errors have the line numbers of the source. */
export function luaScript(name: string, constants: Readonly<Record<string, Constant>>): string {
  const source = LUA_SOURCES[name] ?? "";
  // Lua reads an unknown name as nil. The linter checks the script against this line.
  const declaration = `-- luacheck: read globals ${Object.keys(constants).join(" ")}\n`;
  assert(source.includes(declaration), `${name}.lua declares other constants than it gets`);
  const locals = Object.entries(constants).map(
    ([key, value]) => `local ${key} = ${literalOf(value)}; `,
  );
  return locals.join("") + source;
}

/** A constant in Lua's syntax. Numbers and printable texts look as in JSON. */
function literalOf(value: Constant): string {
  if (typeof value !== "object") return JSON.stringify(value);
  const fields = Object.entries(value).map(
    ([key, text]) => `[${literalOf(key)}] = ${literalOf(text)}`,
  );
  return `{ ${fields.join(", ")} }`;
}

function readSources(): Sources {
  const cwd = import.meta.dirname;
  const files = globSync("*.lua", { cwd }).sort();
  return Object.fromEntries(
    files.map((file) => [basename(file, ".lua"), readFileSync(join(cwd, file), "utf8")]),
  );
}
