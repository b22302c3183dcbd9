/** Turns the messages of ssh and of the host's Docker CLI into a cause and a command that helps. Pure. */
import { plainText } from "../../../base/text/plain-text.ts";
import { command } from "../../../base/text/shell-command.ts";
import { groupAdvice, START_ADVICE } from "./daemon-request.ts";
import type { Greeting } from "./greeting.ts";
import { destinationOf, type SshTarget } from "./ssh-target.ts";

type Failure = Exclude<Greeting, { kind: "weft" }>;

const DENIED = /Permission denied \(|Too many authentication failures/;
const UNKNOWN_HOST_KEY = /Host key verification failed/;
const UNREACHABLE = /timed out|No route to host|unreachable|Host is down|connect failed/i;

export function isLoginRefused(printed: string): boolean {
  return DENIED.test(printed) || UNKNOWN_HOST_KEY.test(printed);
}

export function isSessionRefused(greeting: Failure): boolean {
  return greeting.kind === "closed" && /Session open refused/.test(greeting.error?.message ?? "");
}

export function loginProblem(target: SshTarget, printed: string): string {
  return `${shown(printed) || "ssh has failed"}\n${loginAdvice(target, printed)}`;
}

function loginAdvice(target: SshTarget, printed: string): string {
  const ssh = command("ssh", ...destinationOf(target));
  if (DENIED.test(printed))
    return `If your key has a passphrase, give it to an agent with 'ssh-add'. Then check that ${ssh} asks for nothing`;
  if (UNKNOWN_HOST_KEY.test(printed)) return `Check the host's key with ${ssh}`;
  const other = `ssh://${target.user === undefined ? "" : `${target.user}@`}MANAGER`;
  const elsewhere = `ask another manager with ${command("export", `DOCKER_HOST=${other}`)}`;
  if (UNREACHABLE.test(printed)) return `If ${target.host} is off, ${elsewhere}`;
  if (/Connection refused/.test(printed))
    return `A firewall may limit logins, so wait 30 s. If ${ssh} still fails, ${elsewhere}`;
  return `Check that ${ssh} works`;
}

export function sessionProblem(target: SshTarget, greeting: Failure): string {
  const { host, user } = target;
  const there = `On ${host},`;
  switch (greeting.kind) {
    case "engine":
      return `a Docker Engine answers there, not Weft.\n${there} 'weft doctor' says why`;
    case "silent":
      return `the daemon did not answer in time.\n${there} 'systemctl status weft' shows its state`;
    case "other":
      return `the login prints "${shown(greeting.text)}" in place of the daemon's answer.\n${there} remove that output from the shell's start files, or the forced command from authorized_keys`;
    case "closed":
      break;
  }
  const printed = shown(greeting.error?.message ?? "");
  if (isSessionRefused(greeting))
    return `sshd forbids forwarding, and has no session left for this command.\n${there} raise MaxSessions in /etc/ssh/sshd_config, or allow forwarding`;
  if (/connect: permission denied/.test(printed))
    return `only root and the group docker may use Weft.\n${there} ${groupAdvice(user)}. If your SSH settings keep a login, end it here with ${command("ssh", "-O", "stop", ...destinationOf(target))}`;
  if (/docker.*not found|Unknown command.*docker/.test(printed))
    return `${printed}\n${there} check 'systemctl status weft'. If sshd forbids forwarding, install Docker's CLI there`;
  // systemd accepts a connection to a stopped daemon, and closes it.
  if (printed === "" || /no such file|connection (refused|reset)|broken pipe/.test(printed))
    return `Weft does not run on that host.\n${there} ${START_ADVICE}. Do not run 'docker swarm init' there`;
  return `${printed}\nCheck that ${command("ssh", ...destinationOf(target), "weft", "nodes")} works`;
}

/** A host's banner must not control the terminal. */
function shown(printed: string): string {
  return printed.split("\n").map(plainText).join("\n");
}
