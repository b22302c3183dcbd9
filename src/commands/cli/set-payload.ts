/** `weft config set` and `weft secret set` */

import { createReadStream } from "node:fs";
import { fileFailure } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import type { SetPayloadAnswer } from "../../daemon/api/weft/services/set-payload-answer.ts";
import { PAYLOAD_BYTES_MAX, type PayloadKind } from "../../shared/cluster/objects.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { dockerLine } from "./help/unknown-command.ts";
import { MANAGER_HOST_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = { host: MANAGER_HOST_OPTION } as const satisfies OptionTable;

/** The manager writes one service after the other. It continues when the command gives up. */
const TIMEOUT_MS = 120_000;

/** The subcommands of `docker config` and `docker secret`. */
const OF_DOCKER = ["create", "inspect", "ls", "list", "rm", "remove"];

export function setPayloadCommand(kind: PayloadKind): Command {
  return {
    summary: `Create or change a ${kind}, and update the services that use it`,
    operands: "set NAME FILE|-",
    actions: { set: { options: ["host"] } },
    description: [
      `Stores the file, or with - the standard input, as the ${kind} NAME. An existing ${kind} keeps its labels and its template driver. Works on managers.`,
      "Every service that has other content gets an ordinary update, which 'docker service rollback' undoes. The command does not wait for the updates.",
    ],
    options: OPTIONS,
    exitStatuses: {
      0: "stored, and all updates have begun",
      1: "the file cannot be used, no manager answers, or a service cannot be updated",
      2: "usage error, or the manager refuses the name or the content",
    },
    examples: [
      kind === "config"
        ? "weft config set site nginx.conf"
        : "openssl rand -hex 32 | weft secret set session-key -",
    ],
    run: (words) => run(kind, words),
  };
}

async function run(kind: PayloadKind, words: readonly string[]): Promise<number> {
  const [first = ""] = words;
  if (OF_DOCKER.includes(first)) {
    throw new UsageError(`Docker's CLI does that:\n  ${dockerLine(kind, words)}`);
  }
  const { operands, flags } = splitWords(OPTIONS, words);
  const [action, name, file, ...more] = operands;
  if (action !== "set" || name === undefined || file === undefined || more.length > 0) {
    throw new UsageError("expected set, a name, and a file or -");
  }
  const { host } = readOptions(OPTIONS, { words: flags, env: process.env });
  const json = { Name: name, Data: (await contentOf(kind, file)).toString("base64") };
  const options = { json, timeoutMs: TIMEOUT_MS };
  const answer = (await askDaemon(host, `/weft/${kind}s/set`, "POST", options)) as SetPayloadAnswer;
  process.stdout.write(`${kind} ${name} ${answer.Result}\n`);
  for (const service of answer.Updated) process.stdout.write(`updating service ${service}\n`);
  for (const { Name, Message } of answer.Refused) {
    process.stderr.write(
      `weft ${kind}: service ${Name} keeps the old version: ${withoutRpcWords(Message)}\n`,
    );
  }
  return answer.Refused.length === 0 ? 0 : 1;
}

/** Stops after the largest size, because the input may be endless. */
async function contentOf(kind: PayloadKind, file: string): Promise<Buffer> {
  const what = file === "-" ? "the standard input" : file;
  const chunks: Buffer[] = [];
  let size = 0;
  try {
    for await (const chunk of file === "-" ? process.stdin : createReadStream(file)) {
      chunks.push(chunk as Buffer);
      size += (chunk as Buffer).length;
      if (size > PAYLOAD_BYTES_MAX[kind]) break;
    }
  } catch (error) {
    throw fileFailure("read", what, error);
  }
  if (size > 0 && size <= PAYLOAD_BYTES_MAX[kind]) return Buffer.concat(chunks);
  throw new InvalidParameterError(
    `${what} is ${size === 0 ? "empty" : "too large"}: a ${kind} has 1 to ${PAYLOAD_BYTES_MAX[kind]} bytes`,
  );
}
