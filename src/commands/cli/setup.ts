/** `weft setup` */
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { systemClock } from "../../base/clock.ts";
import { ENCRYPTION_CHOICES } from "../setup/encryption-plan.ts";
import type { UserMachine } from "../setup/last-lines.ts";
import { findPackages, type PackageSource } from "../setup/packages.ts";
import type { Wishes } from "../setup/plan.ts";
import { ProgressLines } from "../setup/progress-lines.ts";
import { remoteHost } from "../setup/remote-host.ts";
import { setUpCluster } from "../setup/set-up-cluster.ts";
import { isDestination, quoted, Ssh } from "../setup/ssh.ts";
import type { Command } from "./command.ts";
import { MISSING_CLI } from "./connection/docker-cli.ts";
import { addressOf } from "./connection/docker-setting.ts";
import { choiceOf } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  package: {
    kind: "string",
    value: "FILE",
    help: "a deb or rpm of Weft, or a directory, whose newest packages are used",
  },
  "advertise-addr": {
    kind: "strings",
    value: "[HOST=]ADDRESS",
    help: "the interface or address at which the other nodes reach the new hosts, or one HOST",
  },
  encryption: {
    kind: "string",
    value: "on|off",
    help: "encrypt the traffic between the hosts. A new cluster with a public address gets on",
  },
  "dry-run": { kind: "boolean", help: "check the hosts and print the plan" },
} as const satisfies OptionTable;

export const setupCommand: Command = {
  summary: "Install or upgrade Weft on hosts over SSH, and form a cluster",
  operands: "HOST...",
  description: [
    "Checks all hosts and prints a plan. Then it installs the package, lets Weft answer at Docker's socket, forms the cluster, and runs 'weft doctor'. Of three or more hosts, the first three become managers. Otherwise the first one does.",
    "A further run does only what is missing, also after an interruption. A new host joins. With a newer package, the command makes a backup and upgrades one host after the other. It changes no firewall, and takes no host out of a cluster.",
    "A HOST is a destination of ssh: root@n1, ssh://admin@n1:2222, or an alias from ~/.ssh/config. A user other than root needs sudo without a password. The command needs no root on this machine.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "the cluster is ready, or --dry-run has a plan",
    1: "a host was refused, a step failed, or the doctor found a problem",
  },
  examples: [
    "weft setup root@n1 root@n2 root@n3 --package dist/",
    "weft setup root@n1 root@n4 --package dist/ --advertise-addr eth1 --dry-run",
  ],
  async run(words) {
    await runSetup(words);
    return 0;
  },
};

/** `make cluster` builds the packages itself, and has its own way to take options. */
export interface SetupCaller {
  readonly packages: PackageSource;
  readonly commandWith: Wishes["commandWith"];
  /** The directory with the `weft` for this machine. */
  readonly binDirectory: string;
}

export async function runSetup(words: readonly string[], caller?: SetupCaller): Promise<void> {
  const { operands, flags } = splitWords(OPTIONS, words);
  const options = readOptions(OPTIONS, { words: flags, env: process.env });
  checkDestinations(operands);
  const advertised = advertisedOf(options["advertise-addr"], operands);
  const source =
    options.package === undefined ? caller?.packages : { packages: findPackages(options.package) };
  if (source === undefined)
    throw new UsageError("expected --package, such as dist/ after 'make deb'");
  const choice = options.encryption;
  const typed = (more: readonly string[]) =>
    ["weft", "setup", ...operands, ...flags.filter((word) => word !== "--"), ...more]
      .map(pastable)
      .join(" ");
  using progress = new ProgressLines(systemClock, (line) => process.stdout.write(`${line}\n`));
  await setUpCluster({
    ...source,
    advertised,
    ...(choice === undefined
      ? {}
      : { encryption: choiceOf("encryption", ENCRYPTION_CHOICES, choice) }),
    commandWith: caller?.commandWith ?? typed,
    machine: thisMachine(caller),
    hosts: connectionsTo(operands).map(remoteHost),
    isDryRun: options["dry-run"],
    waiter: { monotonic: () => performance.now(), sleep },
    print: (line) => progress.print(line),
  });
}

function thisMachine(caller: SetupCaller | undefined): UserMachine {
  const { PATH = "" } = process.env;
  const hasCLI = PATH.split(":").some((directory) => existsSync(join(directory, "docker")));
  return {
    binDirectory: caller?.binDirectory,
    missingCLI: hasCLI ? undefined : MISSING_CLI,
    overrides: ["DOCKER_HOST", "DOCKER_CONTEXT", "WEFT_HOST"].filter((name) => process.env[name]),
    contextAddress: (value) => addressOf({ flag: "--context", value, name: value }),
  };
}

function pastable(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : quoted(word);
}

function checkDestinations(words: readonly string[]): void {
  if (words.length === 0)
    throw new UsageError("expected the hosts, such as root@n1 root@n2 root@n3");
  for (const [at, word] of words.entries()) {
    if (!isDestination(word) || /^[^:]+:\d+$/.test(word))
      throw new UsageError(`'${word}' is no host: expected [USER@]HOST or ssh://[USER@]HOST:PORT`);
    if (words.indexOf(word) !== at) throw new UsageError(`${word} is named twice`);
  }
}

/** A value for one host wins over a value for all. */
function advertisedOf(
  values: readonly string[],
  hosts: readonly string[],
): ReadonlyMap<string, string> {
  const [common, second] = values.filter((value) => !value.includes("="));
  if (second !== undefined)
    throw new UsageError("several values of --advertise-addr need their hosts: HOST=ADDRESS");
  const advertised = new Map(common === undefined ? [] : hosts.map((host) => [host, common]));
  for (const [host = "", value] of values.map((each) => each.split("="))) {
    if (value === undefined) continue;
    if (!hosts.includes(host))
      throw new UsageError(`--advertise-addr names ${host}: expected one of ${hosts.join(", ")}`);
    advertised.set(host, value);
  }
  return advertised;
}

/** The logins end with this process. */
function connectionsTo(destinations: readonly string[]): readonly Ssh[] {
  const directory = mkdtempSync(join(tmpdir(), "weft-"));
  const connections = destinations.map((each, at) => new Ssh(each, join(directory, `${at}`)));
  process.once("exit", () => {
    for (const connection of connections) connection.close();
    rmSync(directory, { recursive: true, force: true });
  });
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => process.exit(1));
  return connections;
}
