/** Docker's CLI as a child of a command. */
import type { DaemonLink } from "./daemon-request.ts";

export const MISSING_CLI =
  "the command docker is missing. Install Docker's CLI: 'brew install docker' on macOS, 'sudo apt install docker-cli' on Debian 13, or 'sudo apt install docker.io'";

/** With one of these, the CLI would choose another daemon, or speak TLS to the link's socket. */
const REPLACED = /^DOCKER_(CONTEXT|TLS|TLS_VERIFY|CERT_PATH)$/;

/** This process's environment, with which Docker's CLI and its plugins reach the link's daemon. */
export function environmentFor({ socketPath }: Pick<DaemonLink, "socketPath">): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(([name]) => !REPLACED.test(name));
  return { ...Object.fromEntries(kept), DOCKER_HOST: `unix://${socketPath}` };
}
