/** Decides which daemon a command asks. */
import { existsSync } from "node:fs";
import type { Duplex } from "node:stream";
import { systemClock } from "../../../base/clock.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { API_SOCKET } from "../../../base/net/engine-socket.ts";
import { command } from "../../../base/text/shell-command.ts";
import { UsageError } from "../usage-error.ts";
import { CONTEXT_ADVICE, type DaemonLink, START_ADVICE, send } from "./daemon-request.ts";
import { MISSING_CLI } from "./docker-cli.ts";
import { addressOf, type DockerSetting, dockerSetting, isUsualSocket } from "./docker-setting.ts";
import { greet, programConnection } from "./greeting.ts";
import { startRelay } from "./relay.ts";
import { SshDialer } from "./ssh-dialer.ts";
import { SshLogin } from "./ssh-login.ts";
import { sshTargetOf } from "./ssh-target.ts";

export const LOCAL_HOST = `unix://${API_SOCKET}`;

/** The command fails if a socket of Docker's setting does not answer within this time. */
const ANSWER_MS_MAX = 60_000;

/**
 * The first of these counts. If its daemon does not answer, the command fails, because any other one may belong to
 * another cluster.
 *
 * 1. `host`, from --host or WEFT_HOST.
 * 2. Docker's setting. This host's own Docker socket stands for `local`.
 * 3. `local`.
 */
export async function findDaemon(
  host: string | undefined,
  local: string = LOCAL_HOST,
): Promise<DaemonLink> {
  if (host?.startsWith("ssh://")) return await bySSH(host, host);
  const setting = dockerSetting();
  if (host !== undefined || setting === undefined) return bySocket(host ?? local);
  const { flag, name } = setting;
  const address = addressOf(setting);
  if (address === undefined)
    throw new UnavailableError(`${name} does not exist.\n${CONTEXT_ADVICE}`);
  if (address.startsWith("ssh://"))
    return await bySSH(flag === "--host" ? name : `${name} (${address})`, address);
  if (!address.startsWith("unix:///")) return await startRelay(name, () => dialWithCLI(setting));
  // A container may have Weft's socket only under Docker's path.
  if (address === local || (isUsualSocket(address) && existsSync(socketPathOf(local))))
    return bySocket(local);
  const link = { ...bySocket(address), name };
  const answer = await send(link, {
    path: "/weft/node",
    signal: AbortSignal.timeout(ANSWER_MS_MAX),
  });
  if (answer.resume().statusCode === 404) throw engineError(setting);
  return link;
}

/** The daemon's unix:// address, for a command that cannot work from another machine. */
export async function findManagerSocket(host: string | undefined): Promise<string> {
  const link = await findDaemon(host);
  if (link.kind === "socket") return `unix://${link.socketPath}`;
  throw new UsageError(
    `this command does not work through ${link.name}. Type it on a manager of that cluster`,
  );
}

export function socketPathOf(host: string): string {
  const socketPath = /^unix:\/\/(\/.*)$/.exec(host)?.[1];
  if (socketPath !== undefined) return socketPath;
  throw new UsageError(
    `the host must be an address such as ${LOCAL_HOST} or ssh://root@n1, not '${host}'`,
  );
}

function bySocket(host: string): DaemonLink {
  const socketPath = socketPathOf(host);
  return { kind: "socket", name: socketPath, socketPath };
}

function bySSH(name: string, address: string): Promise<DaemonLink> {
  const target = sshTargetOf(address);
  const dialer = new SshDialer({ name, target, login: new SshLogin(target), clock: systemClock });
  return startRelay(name, (signal) => dialer.dial(signal));
}

/** Docker's CLI knows the user's settings for TLS. With the flag, a later `docker context use` redirects no running command. */
async function dialWithCLI(setting: DockerSetting): Promise<Duplex> {
  const flag = `${setting.flag}=${setting.value}`;
  const greeting = await greet(programConnection("docker", [flag, "system", "dial-stdio"]));
  if (greeting.kind === "weft") return greeting.connection;
  if (greeting.kind === "engine") throw engineError(setting);
  const error = greeting.kind === "closed" ? greeting.error : undefined;
  if (error?.code === "ENOENT") throw new UnavailableError(`${setting.name}: ${MISSING_CLI}`);
  const check = command("docker", flag, "version");
  throw new UnavailableError(
    `${setting.name}: ${error?.message || "the daemon does not answer"}\nCheck that ${check} works`,
  );
}

function engineError({ flag, name }: DockerSetting): Error {
  const unset = flag === "--host" ? "After 'unset DOCKER_HOST', " : "";
  return new UnavailableError(
    `${name} reaches a Docker Engine, not Weft.\n${unset}${CONTEXT_ADVICE}.\nIf that Engine's host belongs to the cluster, ${START_ADVICE} there`,
  );
}
