/** `weft backup` */
import { mkdtempSync, rmSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { recordOf } from "../../../base/data/decode.ts";
import { writeUserFile } from "../../../base/disk/user-files.ts";
import { UnavailableError } from "../../../base/errors.ts";
import { request } from "../../../base/net/node-http.ts";
import { noAnswer } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { DAEMON_OPTIONS, readHostOptions } from "../options/daemon-options.ts";
import { type OptionTable, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { OUTDATED_WARNING, summaryOf } from "./backup-summary.ts";

const OPTIONS = {
  check: { kind: "boolean", help: "verify FILE and show its content; needs no daemon" },
  "allow-outdated": {
    kind: "boolean",
    help: "save what this manager has, also if it cannot reach most managers",
  },
  config: DAEMON_OPTIONS.config,
  host: DAEMON_OPTIONS.host,
} as const satisfies OptionTable;

export const backupCommand: Command = {
  summary: "Write a backup of the cluster to a file, or verify one",
  operands: "FILE",
  description: [
    "Runs on a manager, while the cluster is at work. The file has all services, networks, configs and secrets, and the cluster's CA key: keep it as safe as the manager itself. Volumes are not in it.",
    "Most managers have to confirm that this one has all changes. An earlier FILE stays until the new one is complete.",
    "'weft restore FILE' continues the cluster on a host.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "the backup is complete", 1: "there is no new backup, or FILE is damaged" },
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readHostOptions(OPTIONS, flags);
    const [file, ...more] = operands;
    if (file === undefined || more.length > 0) throw new UsageError("expected one FILE");
    if (options.check) return await check(file);
    const socket = options.host.find((host) => host.startsWith("unix://"));
    if (socket === undefined) throw new UsageError("--host names no unix socket");
    const socketPath = socket.slice("unix://".length);
    await writeUserFile(file, () => download(socketPath, options["allow-outdated"]));
    process.stdout.write(`the cluster is in ${file}\n`);
    return 0;
  },
};

async function check(file: string): Promise<number> {
  const { unpackChecked } = await import("../../../daemon/recovery/backup-check.ts");
  const directory = mkdtempSync(join(tmpdir(), "weft-backup-"));
  // The files have the cluster's secrets. After a signal, tar may still add one.
  process.once("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(1));
  const backup = await unpackChecked(file, directory);
  const result = backup.manifest === undefined ? "can be restored" : "is complete";
  process.stdout.write(`${summaryOf(backup)}${file} ${result}\n`);
  return 0;
}

async function* download(socketPath: string, allowsOutdated: boolean): AsyncIterable<Uint8Array> {
  const path = `/weft/backup?allowOutdated=${allowsOutdated}`;
  const answer = await new Promise<IncomingMessage>((resolve, reject) => {
    const asked = request({ socketPath, path }, resolve);
    asked.once("error", (cause) => reject(noAnswer(socketPath, cause)));
    asked.end();
  });
  if (answer.statusCode !== 200) {
    const text = Buffer.concat(await answer.toArray()).toString();
    throw new UnavailableError(String(recordOf(JSON.parse(text))["message"]));
  }
  if (answer.headers["weft-current"] === "false") {
    process.stderr.write(`warning: ${OUTDATED_WARNING}\n`);
  }
  try {
    yield* answer as AsyncIterable<Uint8Array>;
  } catch (cause) {
    throw new UnavailableError("the daemon ended the backup early: see its log", { cause });
  }
}
