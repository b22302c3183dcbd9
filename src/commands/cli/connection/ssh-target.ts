/** Reads an address such as ssh://root@n1:22/run/weft.sock, as Docker's CLI does. */
import { API_SOCKET } from "../../../base/net/engine-socket.ts";
import { UsageError } from "../usage-error.ts";
import { isUsualSocket } from "./docker-setting.ts";

export interface SshTarget {
  readonly host: string;
  readonly user: string | undefined;
  readonly port: string | undefined;
  /** The daemon's socket on that host. */
  readonly socketPath: string;
}

/** ssh may pass the names to the shell of a ProxyCommand, and the host's shell reads the path. */
const ADDRESS =
  /^ssh:\/\/(?:(\w[\w.@+-]*)@)?(?:(\w[\w.-]*)|\[([\da-f:.]+)\])(?::(\d+))?(\/[\w/.+-]*)?$/i;

export function sshTargetOf(address: string): SshTarget {
  const [, user, name, ipv6, port, path = "/"] = ADDRESS.exec(address.replace("%40", "@")) ?? [];
  const host = name ?? ipv6;
  // The address may have a password, so the message does not repeat it.
  if (host === undefined)
    throw new UsageError("the cluster's address must be as ssh://root@n1 or ssh://root@n1:22");
  // The Engine takes Docker's socket while Weft is stopped. Weft's own socket reaches nothing else.
  const socketPath = path === "/" || isUsualSocket(`unix://${path}`) ? API_SOCKET : path;
  return { host, user, port, socketPath };
}

/** The words that name the target to ssh. */
export function destinationOf({ host, user, port }: SshTarget): readonly string[] {
  return [...(port ? ["-p", port] : []), user ? `${user}@${host}` : host];
}
