/** `weft backup` */
import type { IncomingMessage } from "node:http";
import { UnavailableError } from "../base/errors.ts";
import { request } from "../base/node-http.ts";
import { writeUserFile } from "../base/user-files.ts";
import { recordOf } from "../runtime/docker/decode.ts";
import { noAnswer } from "./ask-daemon.ts";
import { type Command, UsageError } from "./command.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./daemon-options.ts";
import { type OptionTable, splitWords } from "./options.ts";

const OPTIONS = {
  config: DAEMON_OPTIONS.config,
  host: DAEMON_OPTIONS.host,
} as const satisfies OptionTable;

export const backupCommand: Command = {
  summary: "Write a backup of the cluster to a file",
  operands: "FILE",
  description: [
    "Runs on a manager, while the cluster is at work. The file has all services, networks, configs and secrets, and the cluster's CA key: keep it as safe as the manager itself. Volumes are not in it.",
    "'weft restore FILE' continues the cluster on a host.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "the backup is complete", 1: "there is no backup" },
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readHostOptions(OPTIONS, flags);
    const [file, ...more] = operands;
    if (file === undefined || more.length > 0) throw new UsageError("expected one FILE");
    const socket = options.host.find((host) => host.startsWith("unix://"));
    if (socket === undefined) throw new UsageError("--host names no unix socket");
    await writeUserFile(file, () => download(socket.slice("unix://".length)));
    process.stdout.write(`the cluster is in ${file}\n`);
    return 0;
  },
};

async function* download(socketPath: string): AsyncIterable<Uint8Array> {
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const asked = request({ socketPath, path: "/weft/backup" }, resolve);
    asked.once("error", (cause) => reject(noAnswer(socketPath, cause)));
    asked.end();
  });
  if (answer.statusCode !== 200) {
    const text = Buffer.concat(await answer.toArray()).toString();
    throw new UnavailableError(String(recordOf(JSON.parse(text))["message"]));
  }
  try {
    yield* answer as AsyncIterable<Uint8Array>;
  } catch (cause) {
    throw new UnavailableError("the daemon ended the backup early: see its log", { cause });
  }
}
