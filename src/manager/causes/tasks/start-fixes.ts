/** The fixes for the errors with which the Engine and runc refuse to start a task. */
import { command, commandLine } from "../../../base/text/shell-command.ts";
import type { MissingKind, Task } from "../../../shared/cluster/objects.ts";
import { nodeArchitectureIn } from "../../../shared/cluster/stored-texts.ts";
import { type Advice, advice, update } from "../commands.ts";

/** `named` is the pattern's first group. */
type Fix = (task: Task, named: string) => Advice | string;

const MISSING_FIXES: Readonly<Record<MissingKind, string>> = {
  image:
    "Check the image's name and tag. Build it on a manager and deploy it there, or push it to a registry. If it is private, use docker login, and deploy again. Docker's own commands also need --with-registry-auth.",
  mount:
    "If the source is on a disk or a shared file system, mount that on the node. Otherwise correct the path, or create it on each node that may run the task. A new directory has none of the service's data.",
  command: "Correct the command or the entrypoint. It must exist in the image and be executable.",
  device:
    "Add a constraint that selects the nodes with the device and its driver, or correct its name.",
};

const FIXES: readonly (readonly [RegExp, Fix])[] = [
  [
    /its copy from another node failed: .*the disk of (\S+) has less than/,
    (_, directory) =>
      `Make room on the disk of ${directory}, on the node that has built the image.`,
  ],
  [
    /no space left on device/i,
    () =>
      `Make room on the node's disk. There, ${command("docker", "system", "df")} shows what Docker uses.`,
  ],
  [
    /^No such image: .*(?:handshake timeout|i\/o timeout|Timeout exceeded|deadline exceeded|makes no progress)/,
    () =>
      `The pull has timed out, so check the node's load, disk and network first. ${MISSING_FIXES.image}`,
  ],
  [/no matching manifest for linux\/(\w+)/, platformFix],
  [
    /unable to find (user|group)/i,
    (task, kind) =>
      task.spec.containerSpec.groups && kind === "group"
        ? "The image has no such group. Give its number to --group-add."
        : advice`The image has no such ${kind}. Name one that it has, or a number: ${changed(task, "--user", "1000:1000")}.`,
  ],
  [/failed to initialize logging driver/, logServerFix],
  [
    /unknown log opt '([\w-]+)'/,
    (_, option) => `Remove the option ${option} from --log-opt. The log driver does not have it.`,
  ],
  [
    /minimum memory limit allowed|memory limit too low/i,
    (task) =>
      advice`A limit without a unit is in bytes. Raise it, as with ${changed(task, "--limit-memory", "256M")}.`,
  ],
  [
    /range of CPUs is from [\d.]+ to (\d+)/i,
    (task, cpus) => advice`Run ${changed(task, "--limit-cpu", cpus)}.`,
  ],
  [
    /mount a directory onto a file/,
    () => "Mount a file onto a file, or a directory onto a directory.",
  ],
  [
    /exec: \\?"-/,
    () =>
      "The command begins with an option. Put the options of docker before the image's name, and the program before its own options.",
  ],
  [
    /exec: \\?"[^" ]+ [^"]*": (?:executable|stat)/,
    () =>
      "The command and its arguments are one word. Remove the quotes around them, or put sh -c before them.",
  ],
  [
    /address already in use|port is already allocated/,
    () => "Stop the host's program that has the port, or publish another port.",
  ],
];

/** Empty for an unknown error. */
export function startFix(task: Task): Advice {
  const { err = "", findings } = task.status;
  const architecture = nodeArchitectureIn(err);
  if (architecture !== undefined) return { fix: platformFix(task, architecture) };
  for (const [pattern, fix] of FIXES) {
    const match = pattern.exec(err);
    if (match !== null) return advice`${fix(task, match[1] ?? "")}`;
  }
  return { fix: findings?.missing === undefined ? "" : MISSING_FIXES[findings.missing] };
}

/** The words of registries for an image that they lack or refuse. A registry that cannot be reached may return. */
const REFUSED_IMAGE =
  /not found|manifest unknown|does not exist|denied|unauthorized|no basic auth/i;

/** Whether a further attempt meets the same error, because the image or its program is known to be missing. */
export function isHopeless({ status: { err = "", findings } }: Task): boolean {
  return (
    findings?.missing === "command" || (findings?.missing === "image" && REFUSED_IMAGE.test(err))
  );
}

export function logServerFix(task: Task): Advice {
  return advice`Start the log server, or correct its address. The host connects to it, so names of services do not work. To keep the logs on the node, run ${changed(task, "--log-driver", "local")}.`;
}

function platformFix(_: Task, architecture: string): string {
  return `Build the image for the node, with ${commandLine("docker", "build", "--platform", `linux/${architecture}`)}, and deploy it again.`;
}

function changed({ serviceAnnotations }: Task, ...options: readonly string[]): Advice {
  return update(serviceAnnotations, ...options);
}
