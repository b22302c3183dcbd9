/** The entry point of `bin/weft`, with all commands. */
import { GROUPS } from "./commands.ts";
import { runProgram } from "./program.ts";

await runProgram(GROUPS);
