/** The setting that sends Docker's CLI to another daemon than its default one. */
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { recordOf, stringOf } from "../../../base/data/decode.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { dockerFailure } from "./dial-agent.ts";

export interface DockerSetting {
  /** The flag of Docker's CLI with the same effect. */
  readonly flag: "--host" | "--context";
  readonly value: string;
  /** For messages. */
  readonly name: string;
}

/** Has the CLI's order of precedence. It starts no program, so a host without a setting loses no time. */
export function dockerSetting(): DockerSetting | undefined {
  const { DOCKER_HOST: host, DOCKER_CONTEXT: named } = process.env;
  if (host) return { flag: "--host", value: host, name: `DOCKER_HOST=${host}` };
  const context = named || currentContext();
  if (!context || context === "default") return undefined;
  return { flag: "--context", value: context, name: `the Docker context ${context}` };
}

function currentContext(): string | undefined {
  try {
    const directory = process.env["DOCKER_CONFIG"] || join(homedir(), ".docker");
    const config: unknown = JSON.parse(readFileSync(join(directory, "config.json"), "utf8"));
    return stringOf(recordOf(config)["currentContext"]);
  } catch {
    // Docker's CLI also continues without a file that it cannot read.
    return undefined;
  }
}

/** The daemon's address, such as ssh://root@n1. Makes no connection. */
export async function addressOf({ flag, value, name }: DockerSetting): Promise<string> {
  if (flag === "--host") return value;
  const words = ["context", "inspect", "--format", "{{.Endpoints.docker.Host}}", "--", value];
  return await new Promise((resolve, reject) => {
    execFile("docker", words, (error, stdout, stderr) => {
      if (error === null) resolve(stdout.trim());
      else reject(new UnavailableError(`${name}: ${dockerFailure(stderr, error)}`));
    });
  });
}
