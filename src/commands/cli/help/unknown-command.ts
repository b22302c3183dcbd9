/** The message for a word that is no command of `weft`. */

import { API_SOCKET } from "../../../base/net/engine-socket.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { closestAction, suggestion } from "../../../base/text/typos.ts";
import {
  addressOf,
  chosenContext,
  dockerSetting,
  isUsualSocket,
} from "../connection/docker-setting.ts";

/** Docker's commands that users try with `weft`, by the words that precede them in Docker's CLI. */
const DOCKER_COMMANDS: Readonly<Record<string, readonly string[]>> = {
  "": [
    ..."service stack node swarm network container image system".split(" "),
    ..."ps exec inspect info events cp top".split(" "),
  ],
  "swarm ": ["init", "join", "join-token", "leave", "unlock"],
  "service ": ["create", "ls", "scale", "update"],
};

/** The message. `words`: those after the unknown one. */
export function unknownCommand(
  name: string,
  words: readonly string[],
  commands: readonly string[],
): string {
  const problem = `'${name}' is not a weft command`;
  const own = [...commands, "help"];
  // Short commands are one typo away from unrelated words: `top` from `stop`.
  const ofDocker = Object.values(DOCKER_COMMANDS)
    .flat()
    .filter((command) => command === name || command.length > 4);
  const meant =
    name.toLowerCase() === "-v" ? "version" : closestAction(name, [...own, ...ofDocker]);
  if (name.startsWith("-") && !own.includes(meant ?? "")) {
    return `${problem}. Options follow the command, as in 'weft mesh --format json'`;
  }
  const [group] =
    Object.entries(DOCKER_COMMANDS).find(([, all]) => all.includes(meant ?? "")) ?? [];
  if (meant === undefined) return problem;
  if (group === undefined) return problem + suggestion(meant, own);
  return `${problem}. Docker's CLI does that:\n  ${dockerLine(`${group}${meant}`, words)}`;
}

/** The command line with which Docker's CLI asks the same cluster as `weft`. */
export function dockerLine(command: string, words: readonly string[]): string {
  const setting = dockerSetting();
  const isLocal = setting === undefined || isUsualSocket(addressOf(setting) ?? "");
  const host = process.env["WEFT_HOST"] || (isLocal ? `unix://${API_SOCKET}` : undefined);
  const context = chosenContext();
  const flags = host ? ["-H", host] : context ? ["--context", context] : [];
  return commandLine("docker", ...flags, ...command.split(" "), ...words);
}
