/** `weft volume` */
import type {
  VolumeChoiceAnswer,
  VolumePolicyAnswer,
  VolumesAnswer,
} from "../../../daemon/api/weft/volumes/volumes-answer.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { dockerLine } from "../help/unknown-command.ts";
import {
  choiceOf,
  DAEMON_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import {
  type OptionTable,
  type OptionValues,
  readOptions,
  splitWords,
} from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { runDeletion, YES_OPTION } from "./volume-deletion.ts";
import { runMove } from "./volume-move.ts";
import { describePolicy, describeVolumes } from "./volume-table.ts";

const OPTIONS = {
  host: DAEMON_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
  from: { kind: "string", value: "NODE", help: "move: the node that has the data" },
  image: {
    kind: "string",
    value: "IMAGE",
    help: "move: an image with rsync and socat, instead of this host's programs",
  },
  force: { kind: "boolean", help: "return: accept the stale copy that a move has left" },
  yes: { ...YES_OPTION, help: "rm: delete without a question" },
} as const satisfies OptionTable;

const refuses = ["from", "image", "force"];

export const volumeCommand: Command = {
  summary: "List the local volumes of all nodes, or move or delete them",
  operands: "[ls | policy [stay|leave] | (move|return|forget|rm) VOLUME NODE]",
  actions: {
    ls: { options: ["host", "format"], refuses, isDefault: true },
    policy: { options: ["host", "format"], refuses },
    move: { options: ["host", "from", "image"], refuses },
    return: { options: ["host", "format", "force"], refuses },
    forget: { options: ["host", "format"], refuses },
    rm: { options: ["host", "yes"], refuses },
  },
  description: [
    "Lists each node's named local volumes and written bind mounts, with the tasks that use them and the replicas that have their data there. Run it on a manager.",
    "Under the default policy 'stay', tasks wait for the node with their data. After 'weft volume policy leave' they start elsewhere without it, as in Docker Swarm. A service's own labels win. Without a value, the command shows the policy.",
    "'weft volume move VOLUME NODE' copies the data while its tasks run, stops them for a last copy, and starts them on that node. 'weft volume move --from NODE [TARGET]' moves all volumes that tasks follow there. The old copies stay. It copies no bind mount, and fails if one has data.",
    "'weft volume return VOLUME NODE' continues with that node's copy, and restarts its tasks there. Other replicas stay.",
    "'weft volume forget VOLUME NODE' gives up that node's copy as a replica's data, and ends the warning about it. It deletes no file. A task that waits for that copy then starts without it. For a bind mount, VOLUME is its path on the node.",
    "'weft volume rm VOLUME NODE' deletes that node's copy, and the logs of the ended tasks that have mounted it. It refuses a bind mount, an external volume, and a copy that a service needs.",
  ],
  options: OPTIONS,
  examples: [
    "weft volume ls",
    "weft volume policy",
    "weft volume move shop_data n3",
    "weft volume move --from n2",
    "weft volume return shop_data n2",
    "weft volume forget shop_data n2",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const [verb = "ls", ...rest] = operands;
    if (verb === "move") return await runMove(rest, options);
    if (verb === "rm") return await runDeletion(rest, options);
    const print = <T>(answer: T, describe: (answer: T) => readonly string[]) => {
      const text =
        format === "json" ? JSON.stringify(answer, undefined, 2) : describe(answer).join("\n");
      process.stdout.write(`${text}\n`);
      return 0;
    };
    if (verb === "policy") return print(await askPolicy(options, rest), describePolicy);
    if (verb === "forget" || verb === "return") {
      const { Message } = await choose(options, verb, rest);
      if (format !== "json") process.stdout.write(`${Message}\n\n`);
    } else if (verb !== "ls" || rest.length > 0) {
      const docker = dockerLine("volume", operands);
      throw new UsageError(
        `expected 'ls', 'policy', 'move VOLUME NODE', 'return VOLUME NODE', 'forget VOLUME NODE' or 'rm VOLUME NODE'. Docker's CLI does the rest:\n  ${docker}`,
      );
    }
    return print(
      (await askDaemon(options.host, "/weft/volumes")) as VolumesAnswer,
      describeVolumes,
    );
  },
};

async function askPolicy(
  { host }: OptionValues<typeof OPTIONS>,
  [name, ...rest]: readonly string[],
): Promise<VolumePolicyAnswer> {
  const path = "/weft/volumes/policy";
  if (name === undefined) return (await askDaemon(host, path)) as VolumePolicyAnswer;
  if (!["stay", "leave"].includes(name) || rest.length > 0)
    throw new UsageError("expected 'policy stay' or 'policy leave'");
  return (await askDaemon(host, `${path}?name=${name}`, "POST")) as VolumePolicyAnswer;
}

async function choose(
  { host, force }: OptionValues<typeof OPTIONS>,
  verb: string,
  [volume, node, ...rest]: readonly string[],
): Promise<VolumeChoiceAnswer> {
  if (volume === undefined || node === undefined || rest.length > 0) {
    throw new UsageError(`expected a volume and a node, as in '${verb} shop_data n2'`);
  }
  const query = new URLSearchParams({ volume, node, force: String(force) }).toString();
  return (await askDaemon(host, `/weft/volumes/${verb}?${query}`, "POST")) as VolumeChoiceAnswer;
}
