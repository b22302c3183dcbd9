/** The setting that sends Docker's CLI to another daemon than its default one. */
import { hash } from "node:crypto";
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { recordOf, stringOf } from "../../../base/data/decode.ts";

export interface DockerSetting {
  /** The flag of Docker's CLI with the same effect. */
  readonly flag: "--host" | "--context";
  readonly value: string;
  /** For messages. */
  readonly name: string;
}

const USUAL_SOCKET = /^unix:\/\/(\/var)?\/run\/(weft|docker|docker-engine)\.sock$/;

/** Whether the address is a standard socket of this host's Weft or Engine. */
export function isUsualSocket(address: string): boolean {
  return USUAL_SOCKET.test(address);
}

/** The value of --context. */
let chosen: string | undefined;

/** As in Docker's CLI, the flag wins over all variables. */
export function chooseContext(name: string | undefined): void {
  chosen = name;
  delete process.env["WEFT_HOST"];
}

export function chosenContext(): string | undefined {
  return chosen;
}

/** Has the CLI's order of precedence. It starts no program, so a host without a setting loses no time. */
export function dockerSetting(): DockerSetting | undefined {
  const { DOCKER_HOST: host, DOCKER_CONTEXT: named } = process.env;
  // The context "default" consists of DOCKER_HOST.
  if (host && (chosen ?? "default") === "default")
    return { flag: "--host", value: host, name: `DOCKER_HOST=${host}` };
  const context = chosen || named || stringOf(readDockerFile("config.json")["currentContext"]);
  if (!context || context === "default") return undefined;
  return { flag: "--context", value: context, name: `the Docker context ${context}` };
}

/** The daemon's address, such as ssh://root@n1. Undefined for an unknown context. */
export function addressOf({ flag, value }: DockerSetting): string | undefined {
  if (flag === "--host") return value;
  // `docker context inspect` of CLI 20.10 would first connect to the daemon, which may not answer.
  const { Endpoints } = readDockerFile(`contexts/meta/${hash("sha256", value)}/meta.json`);
  return stringOf(recordOf(recordOf(Endpoints)["docker"])["Host"]);
}

/** Empty if the file cannot be read. Docker's CLI also continues without such a config file. */
function readDockerFile(path: string): Readonly<Record<string, unknown>> {
  try {
    const directory = process.env["DOCKER_CONFIG"] || join(homedir(), ".docker");
    return recordOf(JSON.parse(readFileSync(join(directory, path), "utf8")));
  } catch {
    return {};
  }
}
