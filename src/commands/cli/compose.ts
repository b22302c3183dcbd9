/** `weft compose convert` */
import { devNull } from "node:os";
import { replaceFile } from "../../base/disk/files.ts";
import { readStandardInput } from "../../base/disk/user-files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { findCompose } from "../compose/compose-program.ts";
import { convertFiles } from "../compose/convert-files.ts";
import { formatStack } from "../compose/escapes.ts";
import { formatFindings } from "../compose/finding-text.ts";
import { filesLine, pathFinding } from "../compose/path-text.ts";
import { filesOf } from "../compose/read-files.ts";
import type { Command } from "./command.ts";
import { environmentFor } from "./connection/docker-cli.ts";
import { addressOf, dockerSetting } from "./connection/docker-setting.ts";
import { COMPOSE_OPTIONS } from "./options/compose-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  ...COMPOSE_OPTIONS,
  stack: {
    kind: "string",
    value: "NAME",
    help: "name that the stack will get, to check the length of names; default that of the project",
  },
  "content-dir": {
    kind: "string",
    value: "DIR",
    help: "write packed directories, and configs and secrets that are given by content or environment, to files in this directory",
  },
  strict: { kind: "boolean", help: "print no stack, and fail, if anything is not converted" },
} as const satisfies OptionTable;

export const composeCommand: Command = {
  summary: "Convert Compose files to a stack file",
  operands: "convert",
  actions: { convert: { options: Object.keys(OPTIONS) } },
  description: [
    "Prints a stack file for 'docker stack deploy' of Docker's CLI 23 or later. Keys that stacks lack, such as depends_on and devices, become Weft's labels. Standard error lists what could not be converted, and what to do about it. If Docker's context is on another machine, the project's relative paths become configs, secrets and volumes.",
    "Docker Compose 2.22 or later reads the files, and finds them as 'docker compose up' does. The output contains the values of variables, passwords included. Needs no daemon.",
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
    const isRemote = isClusterRemote();
    // Older CLIs ask the daemon at each start, which would cost an SSH login each time.
    const compose = await findCompose(
      isRemote ? environmentFor({ socketPath: devNull }) : process.env,
    );
    const input = options.file.includes("-") ? await readStandardInput() : "";
    const read = await filesOf(compose, options);
    const converted = await convertFiles({ compose, options, read, input, isRemote });
    const { stack, files, warnings } = converted;
    const findings = [...converted.findings, ...converted.paths.map(pathFinding)];
    process.stderr.write(`${warnings}${filesLine(read)}\n${formatFindings(findings)}`);
    if (options.strict && findings.some(({ kind }) => kind === "unconverted")) {
      throw new InvalidParameterError("some keys are not converted, so --strict prints no stack");
    }
    for (const [path, content] of files) await replaceFile(path, content);
    process.stdout.write(formatStack(stack));
    return 0;
  },
};

/** Whether `docker stack deploy` would reach another machine, which lacks this one's files. */
function isClusterRemote(): boolean {
  const setting = dockerSetting();
  return setting !== undefined && addressOf(setting)?.startsWith("unix://") !== true;
}
