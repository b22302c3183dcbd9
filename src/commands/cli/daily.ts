/**
 * The entry point of the compiled `bin/weft` for the daily commands. It becomes one file, which loads in half the time of
 * the 60 parts that main.js needs for a deploy. One file with all commands would take as long to parse.
 */
import { DAILY_COMMANDS } from "./daily-commands.ts";
import { runProgram } from "./program.ts";

await runProgram({ "Daily work": DAILY_COMMANDS });
