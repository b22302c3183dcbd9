/** The commands with which the user's machine reaches the new cluster. They work as pasted, also beside other clusters. Pure. */
import { API_SOCKET } from "../../base/net/engine-socket.ts";
import { commandLine } from "../../base/text/shell-command.ts";
import { quoted } from "./ssh.ts";
import type { Survey } from "./survey.ts";

export interface UserMachine {
  /** The directory with `weft`, if the user has not called it directly. */
  readonly binDirectory?: string | undefined;
  /** The message for a machine without Docker's CLI. */
  readonly missingCLI?: string | undefined;
  /** The set variables that would win over the new context. */
  readonly overrides: readonly string[];
  /** The address of a context. Undefined if it does not exist. */
  readonly contextAddress: (name: string) => string | undefined;
}

type Manager = Pick<Survey, "destination" | "nodeID" | "isSocketSwitched" | "userOutsideGroup">;

export function lastLines(manager: Manager, machine: UserMachine): string {
  const { destination, nodeID, isSocketSwitched, userOutsideGroup } = manager;
  const { binDirectory, missingCLI, overrides } = machine;
  const login = destination
    .replace("ssh://", "")
    .replace(/(?<=^|@)[\da-f]*:[\da-f]*:[\da-f:]*$/i, "[$&]");
  const url = `ssh://${login}${isSocketSwitched || nodeID === "" ? "" : API_SOCKET}`;
  const commands = [
    ...(userOutsideGroup === "" ? [] : groupLines(destination, userOutsideGroup)),
    ...(overrides.length === 0 ? [] : [`unset ${overrides.join(" ")}`]),
    contextLine(contextNameOf(login), url, machine),
    ...(binDirectory === undefined ? [] : [`export PATH=${quoted(binDirectory)}:"$PATH"`]),
    "weft nodes",
  ];
  return [
    ...(missingCLI === undefined ? [] : [`On this machine, ${missingCLI}.`]),
    "The cluster is ready. To use it from this machine:",
    ...commands.map((line) => `  ${line}`),
    "Docker's CLI cannot ask for a passphrase. If your key has one, run 'ssh-add' first.",
  ].join("\n");
}

/** A login that the user's SSH settings keep has the old groups. The second command fails without such a login. */
function groupLines(destination: string, user: string): readonly string[] {
  return [
    commandLine("ssh", "-n", destination, "sudo", "usermod", "-aG", "docker", user),
    `${commandLine("ssh", "-O", "stop", destination)} 2>/dev/null || true`,
  ];
}

/** Two clusters may have the same host names, but this machine reaches them under different ones. */
function contextNameOf(login: string): string {
  const host = login.slice(login.lastIndexOf("@") + 1);
  return ["weft", ...(host.match(/[\w.-]+/g) ?? [])].join("-");
}

function contextLine(name: string, url: string, { contextAddress }: UserMachine): string {
  const address = contextAddress(name);
  const use = commandLine("docker", "context", "use", name);
  if (address === url) return use;
  const verb = address === undefined ? "create" : "update";
  return `${commandLine("docker", "context", verb, name, "--docker")} ${quoted(`host=${url}`)} && ${use}`;
}
