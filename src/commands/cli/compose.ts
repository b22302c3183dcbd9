/** `weft compose convert` */
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import { replaceFile } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import {
  dockerCliVersion,
  findCompose,
  readProject,
  readVariables,
} from "../compose/compose-program.ts";
import { convertProject, payloadVariables } from "../compose/convert.ts";
import { formatStack } from "../compose/escapes.ts";
import { formatFindings } from "../compose/finding-text.ts";
import type { Command } from "./command.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  file: {
    kind: "strings",
    short: "f",
    value: "FILE",
    help: "Compose file, or - for standard input; may be repeated",
  },
  profile: { kind: "strings", value: "NAME", help: "profile to enable; may be repeated" },
  "env-file": {
    kind: "strings",
    value: "FILE",
    help: "file with variables, instead of .env; may be repeated",
  },
  "project-name": {
    kind: "string",
    short: "p",
    value: "NAME",
    help: "name of the Compose project",
  },
  "project-directory": {
    kind: "string",
    value: "DIR",
    help: "directory of .env and of relative paths; default that of the first file",
  },
  stack: {
    kind: "string",
    value: "NAME",
    help: "name that the stack will get, to check the length of names; default that of the project",
  },
  "content-dir": {
    kind: "string",
    value: "DIR",
    help: "write configs and secrets that are given by content or environment to files in this directory",
  },
  strict: { kind: "boolean", help: "print no stack, and fail, if anything is not converted" },
} as const satisfies OptionTable;

export const composeCommand: Command = {
  summary: "Convert Compose files to a stack file",
  operands: "convert",
  actions: { convert: { options: Object.keys(OPTIONS) } },
  description: [
    "Prints a stack file for 'docker stack deploy'. Keys that stacks lack, such as depends_on and devices, become Weft's labels. Standard error lists what could not be converted, and what to do about it.",
    "Docker Compose 2 or later reads the files, and finds them as 'docker compose up' does. The output contains the values of variables, passwords included. Needs no daemon.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "printed",
    1: "Compose is missing or refuses the files, or --strict has found something unconverted",
    2: "usage error",
  },
  examples: [
    "weft compose convert | docker stack deploy -c - app",
    "weft compose convert -f compose.yaml -f production.yaml --profile metrics --strict > stack.json",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    if (operands.join(" ") !== "convert") {
      throw new UsageError("expected 'weft compose convert'. Name files with -f");
    }
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const [compose, cliVersion] = await Promise.all([findCompose(), dockerCliVersion()]);
    const input = options.file.includes("-") ? await text(process.stdin) : "";
    const { project, warnings } = await readProject(compose, options, input);
    const directory = options["content-dir"];
    const contentDirectory =
      directory === undefined
        ? undefined
        : {
            path: resolve(directory),
            variables: await readVariables(compose, options, payloadVariables(project)),
          };
    const { stack, files, findings } = convertProject(project, {
      cliVersion,
      stackName: options.stack,
      contentDirectory,
    });
    process.stderr.write(warnings + formatFindings(findings));
    if (options.strict && findings.some(({ kind }) => kind === "unconverted")) {
      throw new InvalidParameterError("some keys are not converted, so --strict prints no stack");
    }
    for (const [path, content] of files) await replaceFile(path, content);
    process.stdout.write(formatStack(stack));
    return 0;
  },
};
