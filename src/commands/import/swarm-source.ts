/** The source of a copy: a manager's Engine by its unix socket or by SSH, or a file that an earlier copy has saved. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recordOf } from "../../base/data/decode.ts";
import { readUserJson } from "../../base/disk/user-files.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeSnapshot, type SwarmSnapshot } from "./swarm-snapshot.ts";

/** A firewall may limit logins. If the command is killed, its login ends after this time. */
const SHARED_LOGIN = ["-o", "ControlMaster=auto", "-o", "ControlPersist=1m"];

export type SwarmSource = AsyncDisposable &
  ({ readonly client: EngineClient } | { readonly saved: SwarmSnapshot });

/** `unix:///var/run/docker.sock`, `ssh://root@n1`, or the path of a file. */
export async function openSource(text: string): Promise<SwarmSource> {
  const socketPath = /^unix:\/\/(\/.+)$/.exec(text)?.[1];
  if (socketPath !== undefined) return withClient(new EngineClient({ socketPath }), () => {});
  if (text.startsWith("ssh://")) return await openBySSH(text);
  return { saved: readSaved(text), [Symbol.asyncDispose]: async () => {} };
}

function withClient(client: EngineClient, close: () => void): SwarmSource {
  return {
    client,
    [Symbol.asyncDispose]: async () => {
      client.close();
      close();
    },
  };
}

/** Each connection to a socket of this process is one `docker system dial-stdio` on the other host, as with Docker's CLI. */
async function openBySSH(text: string): Promise<SwarmSource> {
  const words = sshArguments(text);
  const directory = mkdtempSync(join(tmpdir(), "weft-import-"));
  const control = ["-S", join(directory, "ssh")];
  const argv = [...SHARED_LOGIN, ...control, ...words];
  const children = new Set<ChildProcess>();
  const server: Server = createServer((socket) => {
    const child = spawn("ssh", argv, { stdio: ["pipe", "pipe", "inherit"] });
    children.add(child);
    child.once("close", () => {
      children.delete(child);
      socket.destroy();
    });
    child.once("error", () => socket.destroy());
    for (const stream of [socket, child.stdin, child.stdout])
      stream.on("error", () => child.kill());
    socket.pipe(child.stdin);
    child.stdout.pipe(socket);
  });
  const socketPath = join(directory, "engine.sock");
  await once(server.listen(socketPath), "listening");
  return withClient(new EngineClient({ socketPath, name: text }), () => {
    for (const child of children) child.kill();
    spawnSync("ssh", [...control, "-O", "exit", "source"], { stdio: "ignore" });
    server.close();
    rmSync(directory, { recursive: true, force: true });
  });
}

export function sshArguments(text: string): readonly string[] {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  const isPlain = (word: string) => /^[A-Za-z0-9_.:[\]-]*$/.test(word) && !word.startsWith("-");
  if (url === undefined || url.hostname === "" || ![url.hostname, url.username].every(isPlain)) {
    throw new InvalidParameterError(`${text} is not as ssh://root@n1`);
  }
  return [
    ...(url.username === "" ? [] : ["-l", url.username]),
    ...(url.port === "" ? [] : ["-p", url.port]),
    ...["--", url.hostname.replace(/^\[(.*)\]$/, "$1"), "docker", "system", "dial-stdio"],
  ];
}

function readSaved(path: string): SwarmSnapshot {
  try {
    const saved = recordOf(readUserJson(path));
    if (saved["weftImport"] === SAVED_FORMAT) return decodeSnapshot(saved);
  } catch (error) {
    throw new InvalidParameterError(
      `${messageOf(error)}. A source is as ssh://root@n1, unix:///var/run/docker.sock or a file of --save`,
    );
  }
  throw new InvalidParameterError(
    `${path} is no file of 'weft import copy --save' of this version`,
  );
}

/** The first key of a saved file. */
export const SAVED_FORMAT = 1;
