/** Programs that end at once. The texts are those of runc, of shells, and of the usual checks of variables. */

import { command, commandLine } from "../../../base/text/shell-command.ts";
import { isOnHostNetwork } from "../../../shared/cluster/networks/predefined-networks.ts";
import { architectureOf } from "../../../shared/cluster/nodes/architecture.ts";
import { advice, update } from "../commands.ts";
import { nodeOf } from "../subject.ts";
import { DEPLOY, isOfProject, payloadFiles } from "./file-reasons.ts";
import { captured, type Evidence, type Reason, remark } from "./reason.ts";

/** The file exists, or the Engine would not have started the container. So its interpreter is missing. */
const NO_INTERPRETER =
  /^exec \S+: no such file or directory|exec user process caused:? "?no such file|bad interpreter|required file not found/;
const CARRIAGE_RETURN = /(?:\\r|\^M)['"’]?: /;
const NOT_FOUND = 127;

const VARIABLE = String.raw`\b([A-Z][A-Z\d]*_[A-Z\d_]+)\b`;
const UNSET = [
  new RegExp(
    `${VARIABLE}['":]* (?:environment variable |variable )?(?:is )?(?:not set|required|missing|must be set|parameter n|unbound)`,
  ),
  new RegExp(`(?:[Mm]issing|must specify|must set|KeyError:)[a-z :'"]* ['"]?${VARIABLE}`),
];

export function programReason(evidence: Evidence): Reason | undefined {
  if (evidence.task.status.state !== "failed") return undefined;
  return (
    wrongFormat(evidence) ??
    lineEndings(evidence) ??
    missingProgram(evidence) ??
    unsetVariable(evidence) ??
    exhausted(evidence) ??
    configInLog(evidence)
  );
}

function wrongFormat(evidence: Evidence): Reason | undefined {
  const { snapshot, task, lines } = evidence;
  const line = lines.find((one) => /exec format error/i.test(one));
  if (line === undefined) return undefined;
  const own = architectureOf(nodeOf(snapshot, task)?.description?.platform.architecture ?? "");
  // The image of a script may be for another architecture too.
  const isNative = task.spec.pinnedImage?.architecture === own;
  const script = namedConfigs(evidence).find(
    ({ text }) => !text.startsWith("#!") && !text.includes("\0"),
  );
  if (script !== undefined || (isNative && /\.(?:sh|py)\b/.test(line))) {
    return {
      problem: "the script does not begin with #!",
      fix: "Name its interpreter in its first line, as #!/bin/sh, without a BOM before it.",
    };
  }
  return {
    problem: `the program is not built for the node's architecture ${own}, or is a script without #!`,
    fix: `Build the image and its program for linux/${own}, as with ${commandLine("docker", "build", "--platform", `linux/${own}`)}. A script needs a first line such as #!/bin/sh.`,
  };
}

function lineEndings(evidence: Evidence): Reason | undefined {
  const says = (pattern: RegExp) => evidence.lines.some((line) => pattern.test(line));
  const config = namedConfigs(evidence).find(({ text }) => /^#!.*\r\n/.test(text));
  const problem = "the script has Windows line endings (CRLF)";
  if (config !== undefined) {
    const send = isOfProject(evidence, config) ? DEPLOY : setCommand(config);
    return { problem, fix: `Convert its file with dos2unix, and run ${send}.` };
  }
  const fix = "Convert the script with dos2unix. If it is a part of the image, build that again.";
  if (says(CARRIAGE_RETURN)) return { problem, fix };
  if (!says(NO_INTERPRETER)) return undefined;
  return {
    problem: `the command's interpreter is missing: ${problem}, or the image lacks its shell or C library`,
    fix: `${fix} Without CRLF, name a shell that the image has after #!, or build the program for the image's C library.`,
  };
}

/** Programs also name a file that they have read without an error. */
function configInLog(evidence: Evidence): Reason | undefined {
  const [config] = namedConfigs(evidence);
  if (config === undefined) return undefined;
  const { path, source } = config;
  return remark(
    isOfProject(evidence, config)
      ? `${path} in the log is a file of the project, which ${DEPLOY} sends again`
      : `${path} in the log is the config ${source}, which ${setCommand(config)} replaces`,
  );
}

function setCommand({ source }: { readonly source: string }): string {
  return command("weft", "config", "set", source, "FILE");
}

/** The configs whose paths are in the log. */
function namedConfigs({ snapshot, task, lines }: Evidence) {
  return payloadFiles(task.spec.containerSpec)
    .filter(({ kind, path }) => kind === "config" && lines.some((line) => line.includes(path)))
    .map((file) => ({
      ...file,
      text: Buffer.from(snapshot.get("config", file.id)?.spec.data ?? "", "base64").toString(),
    }));
}

function missingProgram({ task, lines }: Evidence): Reason | undefined {
  const name = captured(lines, /: ([\w./+-]+): (?:command )?not found$/);
  if (name === undefined || task.status.containerStatus?.exitCode !== NOT_FOUND) return undefined;
  const script = name.includes("/")
    ? " If it is a script that exists, check its #! line, and convert CRLF with dos2unix."
    : "";
  return {
    problem: `the shell does not find ${name} in the image`,
    fix: `Correct that name, or install the program in the image.${script}`,
  };
}

function unsetVariable({ service, task, lines }: Evidence): Reason | undefined {
  const name = UNSET.map((pattern) => captured(lines, pattern)).find(Boolean);
  const isSet = task.spec.containerSpec.env?.some(
    (one) => one.startsWith(`${name}=`) && one !== `${name}=`,
  );
  if (name === undefined || isSet) return undefined;
  return {
    problem: `the program needs the variable ${name}, which has no value`,
    ...advice`Run ${update(service.spec, "--env-add", `${name}=VALUE`)}.`,
  };
}

function exhausted({ service, task, lines }: Evidence): Reason | undefined {
  const log = lines.join("\n");
  const pids = task.spec.resources?.limits?.pids;
  if (
    pids &&
    /n't fork|cannot fork|fork: |pthread_create|create (?:new )?(?:native |OS )?thread/i.test(log)
  ) {
    return {
      problem: `the task reaches its limit of ${pids} processes`,
      ...advice`Raise the limit, or remove it with ${update(service.spec, "--limit-pids", 0)}.`,
    };
  }
  if (!isOnHostNetwork(task.spec) || !/address (?:already )?in use/i.test(log)) return undefined;
  return {
    problem: "the task is in the host's network, where another process has its port",
    fix: "Stop that process, or let the program use another port. A node can run only one such task.",
  };
}
