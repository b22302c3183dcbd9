/** `weft backup` */

import { createWriteStream, fstatSync, fsyncSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileFailure } from "../../../base/disk/files.ts";
import { writeUserFile } from "../../../base/disk/user-files.ts";
import { UnavailableError, WeftError } from "../../../base/errors.ts";
import { refusalOf } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { type DaemonLink, send } from "../connection/daemon-request.ts";
import { findDaemon, LOCAL_HOST } from "../connection/find-daemon.ts";
import { MANAGER_HOST_OPTION } from "../options/common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "../options/daemon-options.ts";
import { isSetByUser, type OptionTable, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { OUTDATED_WARNING, summaryOf } from "./backup-summary.ts";

const OPTIONS = {
  check: { kind: "boolean", help: "verify FILE and show its content; needs no daemon" },
  "allow-outdated": {
    kind: "boolean",
    help: "save what this manager has, also if it cannot reach most managers",
  },
  config: DAEMON_OPTIONS.config,
  // The config file's --host is the daemon's, and may list several addresses.
  host: { ...MANAGER_HOST_OPTION, kind: "strings" },
} as const satisfies OptionTable;

export const backupCommand: Command = {
  summary: "Write a backup of the cluster to a file, or verify one",
  operands: "FILE|-",
  actions: { "--check": { options: ["check"] } },
  description: [
    "Asks a manager while the cluster is at work, and writes FILE on this machine. The file has all services, networks, configs and secrets, and the cluster's CA key: keep it as safe as the manager itself. Volumes are not in it.",
    "Most managers have to confirm that this one has all changes. An earlier FILE stays until the new one is complete.",
    "With - it writes to standard output, unless that is a terminal. Only the exit status tells whether that output is complete.",
    "'weft restore FILE' continues the cluster on a host.",
  ],
  options: OPTIONS,
  exitStatuses: { 0: "the backup is complete", 1: "there is no new backup, or FILE is damaged" },
  examples: ["weft backup cluster.backup", "weft backup --host ssh://root@n1 cluster.backup"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readHostOptions(OPTIONS, flags);
    const [file, ...more] = operands;
    if (file === undefined || more.length > 0) throw new UsageError("expected one FILE");
    if (options.check) return await check(file);
    const isNamed = isSetByUser(OPTIONS, "host", { words: flags, env: process.env });
    const host = (options.host.length > 0 ? options.host : [LOCAL_HOST]).find(
      (one) => !one.startsWith("tcp://"),
    );
    if (host === undefined) throw new UsageError("--host names no unix:// or ssh:// address");
    const find = () => findDaemon(isNamed ? host : undefined, host);
    const archive = () => download(find, options["allow-outdated"]);
    if (file === "-") return await print(archive());
    await writeUserFile(file, archive);
    process.stdout.write(`the cluster is in ${file}\n`);
    return 0;
  },
};

async function print(archive: AsyncIterable<Uint8Array>): Promise<number> {
  const { stdout } = process;
  if (stdout.isTTY) {
    throw new UsageError(
      "standard output is a terminal, and the backup has the cluster's secrets: redirect it, or name a file",
    );
  }
  // For other commands, a reader that leaves early is a normal end.
  stdout.removeAllListeners("error");
  // `process.stdout` does not notice that a full disk has taken only part of a write.
  const isFile = fstatSync(stdout.fd).isFile();
  const output: NodeJS.WritableStream = isFile ? createWriteStream("", { fd: stdout.fd }) : stdout;
  output.on("error", () => {});
  try {
    // `pipeline` does not wait for the last write to standard output.
    for await (const chunk of archive) {
      await new Promise<void>((resolve, reject) => {
        output.write(chunk, (error) => (error ? reject(error) : resolve()));
      });
    }
    if (isFile) fsyncSync(stdout.fd);
  } catch (error) {
    throw error instanceof WeftError ? error : fileFailure("write", "the output", error);
  }
  return 0;
}

async function check(file: string): Promise<number> {
  const { unpackChecked } = await import("../../../daemon/recovery/backup-check.ts");
  const directory = mkdtempSync(join(tmpdir(), "weft-backup-"));
  // The files have the cluster's secrets. After a signal, tar may still add one.
  process.once("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(1));
  const backup = await unpackChecked(file, directory);
  const result = backup.manifest.counts === undefined ? "can be restored" : "is complete";
  process.stdout.write(`${summaryOf(backup)}${file} ${result}\n`);
  return 0;
}

async function* download(
  find: () => Promise<DaemonLink>,
  allowsOutdated: boolean,
): AsyncIterable<Uint8Array> {
  const path = `/weft/backup?allowOutdated=${allowsOutdated}`;
  const answer = await send(await find(), { path });
  if (answer.statusCode !== 200) throw new UnavailableError(await refusalOf(answer));
  if (answer.headers["weft-current"] === "false") {
    process.stderr.write(`warning: ${OUTDATED_WARNING}\n`);
  }
  try {
    yield* answer as AsyncIterable<Uint8Array>;
  } catch (cause) {
    throw new UnavailableError("the daemon ended the backup early: see its log", { cause });
  }
}
