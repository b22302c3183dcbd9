/** `weft reconnect` */
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { stayOnThisHost } from "../connection/local-commands.ts";
import { LOCAL_HOST_OPTION } from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";

/** The daemon may ask a manager, and start its components again. */
const ANSWER_MS_MAX = 90_000;

const OPTIONS = {
  host: LOCAL_HOST_OPTION,
  "advertise-addr": {
    kind: "string",
    value: "ADDRESS",
    help: "this node's new address, or its interface",
  },
  "data-path-addr": {
    kind: "string",
    value: "ADDRESS",
    help: "the new address of this node's tunnels, or its interface",
  },
  token: {
    kind: "string",
    value: "TOKEN",
    help: "a join token, to renew this node's expired certificate",
  },
} as const satisfies OptionTable;

export const reconnectCommand: Command = {
  summary: "Return a node to its cluster after new addresses or a long time off",
  operands: "[MANAGER]",
  description: [
    "After all managers' addresses have changed at once, run it on each host with the new address of the same manager. The nodes learn the other addresses from that manager.",
    "A node follows a new address of its interface by itself. Use the options for an address on another interface, or a new public address behind NAT. The node keeps its identity, role and tasks.",
    "A worker whose certificate has expired needs --token. Managers renew theirs by themselves.",
  ],
  options: OPTIONS,
  examples: ["weft reconnect 192.168.7.100", "weft reconnect --advertise-addr 203.0.113.20"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    stayOnThisHost(options.host);
    const [manager = "", ...more] = operands;
    if (more.length > 0) throw new UsageError("name one manager: the others are found through it");
    const json = {
      Manager: manager,
      AdvertiseAddr: options["advertise-addr"],
      DataPathAddr: options["data-path-addr"],
      Token: options.token,
    };
    await askDaemon(options.host, "/weft/reconnect", "POST", { json, timeoutMs: ANSWER_MS_MAX });
    process.stdout.write("This node connects again. 'docker node ls' on a manager shows it.\n");
    return 0;
  },
};
