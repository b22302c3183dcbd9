/** `weft import`: moves a Docker Swarm to Weft, in three steps. */

import { join } from "node:path";
import { systemClock } from "../../base/clock.ts";
import { createLogger } from "../../base/logger.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { findManagerSocket, LOCAL_HOST } from "./connection/find-daemon.ts";
import { stayOnThisHost } from "./connection/local-commands.ts";
import { DAEMON_HOST_OPTION } from "./options/common-options.ts";
import { DAEMON_OPTIONS } from "./options/daemon-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  host: { ...DAEMON_HOST_OPTION, value: "unix://PATH", help: "the daemon's socket" },
  "dry-run": { kind: "boolean", help: "copy: print the plan and make nothing" },
  only: {
    kind: "strings",
    value: "NAME",
    help: "copy: this service or stack alone; more than once",
  },
  run: { kind: "boolean", help: "copy: start the services at once, instead of holding them" },
  save: {
    kind: "string",
    value: "FILE",
    help: "copy: write the Swarm with its secrets to FILE, and make nothing",
  },
  "reader-image": {
    kind: "string",
    value: "IMAGE",
    default: "busybox",
    help: "copy: image with cat, for the task that reads the secrets",
  },
  "advertise-addr": {
    kind: "string",
    value: "ADDRESS",
    help: "copy: make this host a new cluster's manager at ADDRESS first, with the Swarm's ID",
  },
  from: { kind: "string", value: "SOURCE", help: "start: end the services there" },
  back: { kind: "boolean", help: "start: start the services in the old Swarm, and hold them here" },
  ended: {
    kind: "boolean",
    help: "start: the cluster that ran the services has ended, so --from or Weft need not answer",
  },
  token: { kind: "string", value: "TOKEN", help: "host: join token of Weft's cluster" },
  last: { kind: "boolean", help: "host: the old Swarm ends with this host" },
  "docker-host": DAEMON_OPTIONS["docker-host"],
  "data-dir": DAEMON_OPTIONS["data-dir"],
} as const satisfies OptionTable;

export type ImportOptions = ReturnType<typeof readOptions<typeof OPTIONS>> & {
  readonly host: string;
};

const SOURCE =
  "SOURCE is a manager of the old Swarm, as ssh://root@n1 or unix:///var/run/docker.sock, or a file of --save.";

export const importCommand: Command = {
  summary: "Move a Docker Swarm to Weft: its services, then its hosts",
  operands: "copy SOURCE | host ADDRESS | start NAME...",
  actions: {
    copy: { options: ["host", "dry-run", "only", "run", "save", "reader-image", "advertise-addr"] },
    // It starts a task in the old Swarm, and writes a file.
    "copy --save": { options: ["save", "reader-image"], refuses: ["dry-run"] },
    host: { options: ["host", "token", "last", "docker-host", "data-dir"], refuses: ["dry-run"] },
    start: { options: ["host", "from", "back", "ended"], refuses: ["dry-run"] },
  },
  description: [
    "'weft import copy SOURCE', on a manager of Weft's, copies networks, configs, secrets and services. The services are held: they have no tasks until they are started. Whatever is there already is left, and named if it differs, so a copy can be repeated.",
    "'weft import host ADDRESS --token TOKEN', on a host of the old Swarm, checks the host, waits until it is drained, leaves the Swarm and joins Weft's manager at ADDRESS. The node keeps its labels.",
    "'weft import start NAME... --from SOURCE' starts services or stacks here and ends them in the old Swarm. With --back it does the reverse. A service that was stopped first is started again after a failure or an interruption.",
    SOURCE,
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "everything was done",
    1: "something could not be made or moved",
    2: "wrong usage",
  },
  examples: [
    "weft import copy ssh://root@n1 --dry-run",
    "weft import copy ssh://root@n1",
    "weft import host 192.168.99.102 --token SWMTKN-1-...",
    "weft import start shop --from ssh://root@n1",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const [action, ...names] = operands;
    const [first] = names;
    const abort = new AbortController();
    for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
      process.once(signal, () => abort.abort(new Error("interrupted")));
    }
    // A closed pipe or terminal must not end the command between the stop and the start of a service.
    process.stdout.removeAllListeners("error").on("error", () => {});
    const context = {
      clock: systemClock,
      signal: abort.signal,
      print: (line: string) => void process.stdout.write(`${withoutRpcWords(line)}\n`),
    };
    if (action === "copy" && first !== undefined && names.length === 1) {
      const { copyStep } = await import("../import/copy-step.ts");
      // With --save, the step asks no daemon of Weft.
      const host = options.save === undefined ? await findManagerSocket(options.host) : LOCAL_HOST;
      return await copyStep(first, { ...options, host }, context);
    }
    if (action === "start" && first !== undefined) {
      const { startStep } = await import("../import/start-step.ts");
      const host = await findManagerSocket(options.host);
      return await startStep(names, { ...options, host }, context);
    }
    if (action === "host" && first !== undefined && names.length === 1) {
      if (options.token === undefined)
        throw new UsageError("host needs the --token of Weft's cluster");
      const { host = LOCAL_HOST } = options;
      stayOnThisHost(host);
      const token = options.token.trim();
      const backupFile = join(options["data-dir"], "old-swarm.tar");
      const check = async (manager: string) => {
        const { checkHost } = await import("../import/host-checks.ts");
        await checkHost({
          manager,
          token,
          log: createLogger({ level: "error" }),
          engineSocket: options["docker-host"].replace(/^unix:\/\//, ""),
          askDaemon: (path) => askDaemon(host, path),
        });
      };
      const { hostStep } = await import("../import/host-step.ts");
      return await hostStep(first, { ...options, host, token, backupFile, check }, context);
    }
    throw new UsageError("expected 'copy SOURCE', 'host ADDRESS' or 'start NAME...'");
  },
};
