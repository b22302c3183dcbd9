/** Decides which daemon a command asks. */
import { text } from "node:stream/consumers";
import { UnavailableError } from "../../../base/errors.ts";
import { API_SOCKET } from "../../../base/net/engine-socket.ts";
import { UsageError } from "../usage-error.ts";
import { warnOnce } from "../warn-once.ts";
import { type DaemonLink, send } from "./daemon-request.ts";
import { dialAgent } from "./dial-agent.ts";
import { addressOf, dockerSetting } from "./docker-setting.ts";

export const LOCAL_HOST = `unix://${API_SOCKET}`;

/** The first request includes the login, for which a key may need a touch. The command fails after this time. */
const LOGIN_MS_MAX = 60_000;

/**
 * The first of these counts:
 *
 * 1. `host`, from --host or WEFT_HOST.
 * 2. Docker's setting, unless a plain Engine answers there. No answer is an error, because `local` may be another cluster.
 * 3. `local`.
 */
export async function findDaemon(
  host: string | undefined,
  local: string = LOCAL_HOST,
): Promise<DaemonLink> {
  if (host !== undefined) return host.startsWith("ssh://") ? await bySSH(host) : bySocket(host);
  const setting = dockerSetting();
  if (setting === undefined) return bySocket(local);
  const { flag, value, name } = setting;
  const address = addressOf(setting);
  if (address === local) return bySocket(local);
  // With the flag, a later `docker context use` does not redirect a running command.
  const link: DaemonLink = address?.startsWith("unix:///")
    ? { ...bySocket(address), name }
    : { kind: "dialed", name, agent: dialAgent([`${flag}=${value}`]) };
  if (!(await isPlainEngine(link))) return link;
  // That host may belong to another cluster: its Engine answers while its Weft is stopped.
  if (link.kind === "dialed")
    warnOnce(`${engineProblem(name)}. This command asks ${local} instead`);
  return bySocket(local);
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

async function bySSH(host: string): Promise<DaemonLink> {
  const link: DaemonLink = { kind: "dialed", name: host, agent: dialAgent([`--host=${host}`]) };
  if (!(await isPlainEngine(link))) return link;
  throw new UnavailableError(`${engineProblem(host)}. 'weft doctor' on that host says why`);
}

function engineProblem(name: string): string {
  return `${name} reaches a Docker Engine, not Weft`;
}

/** Weft knows this path in every state of its node. */
async function isPlainEngine(link: DaemonLink): Promise<boolean> {
  const answer = await send(link, {
    path: "/weft/node",
    signal: AbortSignal.timeout(LOGIN_MS_MAX),
  });
  await text(answer);
  return answer.statusCode === 404;
}
