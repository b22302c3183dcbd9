/** Files that a program may not read, write or run. An error in the log counts only if the service's settings explain it. */

import { posix } from "node:path";
import { command } from "../../../base/text/shell-command.ts";
import {
  ACCESS_ERROR,
  type ContainerSpec,
  type FileTarget,
  type Mount,
  type PayloadKind,
} from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { packKeyOf } from "../../../shared/cluster/tasks/packs.ts";
import {
  isComposeService,
  replacesDirectory,
} from "../../../shared/cluster/volumes/project-mounts.ts";
import { type Advice, advice, update } from "../commands.ts";
import { captured, type Evidence, type Reason } from "./reason.ts";

interface PayloadFile extends FileTarget {
  readonly kind: PayloadKind;
  readonly id: string;
  readonly source: string;
  readonly path: string;
}

/** The status of a shell or of the Engine for a file that cannot be run. */
const NOT_EXECUTABLE = 126;
/** The error of a write to a read-only mount. With a question mark it is a harmless note of the image nginx. */
const READ_ONLY = /read-only file system(?!\?)/i;

export const DEPLOY = command("weft", "deploy");

/** Whether the file comes from the service's Compose project. The next deploy would undo any other change of it. */
export function isOfProject({ snapshot, service }: Evidence, { kind, id }: PayloadFile): boolean {
  const { spec } = snapshot.get(kind, id) ?? {};
  return isComposeService(service.spec.labels) && spec !== undefined && stackOf(spec) !== undefined;
}

export function payloadFiles({
  secrets = [],
  configs = [],
}: ContainerSpec): readonly PayloadFile[] {
  const of = (kind: PayloadKind, id: string, source: string, file: FileTarget | undefined) =>
    file
      ? {
          ...file,
          kind,
          id,
          source,
          path: posix.resolve(kind === "secret" ? "/run/secrets" : "/", file.name),
        }
      : [];
  return [
    ...secrets.flatMap(({ secretID, secretName, file }) =>
      of("secret", secretID, secretName, file),
    ),
    ...configs.flatMap(({ configID, configName, file }) =>
      of("config", configID, configName, file),
    ),
  ];
}

export function fileReason(evidence: Evidence): Reason | undefined {
  const { containerSpec } = evidence.task.spec;
  const line = evidence.lines.findLast((one) => ACCESS_ERROR.test(one));
  const closed = payloadFiles(containerSpec).find((file) => isClosedTo(containerSpec, file));
  if (closed !== undefined) {
    const reason = unreadable(evidence, closed);
    return line === undefined ? { ...reason, harm: "possible" } : reason;
  }
  return line === undefined ? missingSecret(evidence) : accessReason(evidence, line);
}

function accessReason(evidence: Evidence, line: string): Reason | undefined {
  const { spec, status } = evidence.task;
  const { mounts = [], readOnly } = spec.containerSpec;
  // A shell's error begins with the path of its script.
  const path =
    line
      .match(/(?<![\w.])\/[\w./@+-]{0,200}\w/g)
      ?.at(-1)
      ?.replace(/^\/+/, "/") ?? "";
  const file = payloadFiles(spec.containerSpec).find((one) => one.path === path);
  const mount = mounts
    .toSorted((a, b) => b.target.length - a.target.length)
    .find(({ target }) => `${path}/`.startsWith(posix.join(target, "/")));
  if (status.containerStatus?.exitCode === NOT_EXECUTABLE || line.includes("exec: ")) {
    return notExecutable(evidence, path, file, mount);
  }
  if (!/read-only/i.test(line)) {
    if (file !== undefined) return file.mode & 0o004 ? undefined : unreadable(evidence, file);
    return mount && foreignMount(evidence, mount);
  }
  if (!READ_ONLY.test(line)) return undefined;
  const isFile = file !== undefined || (mount?.target === path && packKeyOf(mount) !== undefined);
  if (isFile && isComposeService(evidence.service.spec.labels)) {
    return {
      problem: `the program writes to ${path}, and a single mounted file is always read-only`,
      fix: "Put the file into a directory of the project, and mount that directory without :ro.",
    };
  }
  if (file !== undefined) {
    return {
      problem: `the program writes to the ${file.kind} ${file.source}, which is always read-only`,
      fix: "Give it another target, and copy it to its place when the task starts.",
    };
  }
  if (mount !== undefined) return mount.readOnly ? readOnlyMount(evidence, mount) : undefined;
  if (!readOnly) return undefined;
  return {
    problem: "the program writes to its root file system, which is read-only",
    ...advice`Mount a volume or a tmpfs where it writes, or run ${update(evidence.service.spec, "--read-only=false")}.`,
  };
}

/** Whether the file's owner and mode keep the task's user out. Only the image knows the number and the groups of a named user. */
function isClosedTo({ user = "" }: ContainerSpec, { uid, mode }: FileTarget): boolean {
  const [name = ""] = user.split(":");
  if (["", "0", "root"].includes(name) || mode & 0o044) return false;
  return /^\d+$/.test(name) ? Number(name) !== Number(uid) : Number(uid) === 0;
}

function unreadable(evidence: Evidence, file: PayloadFile): Reason {
  const { user } = evidence.task.spec.containerSpec;
  const uid = /^\d+(?=:|$)/.exec(user ?? "")?.[0];
  const right = uid
    ? { ...file, uid, mode: file.mode | 0o400 }
    : { ...file, mode: file.mode | 0o444 };
  return {
    problem: `${userText(user)} cannot read the ${file.kind} ${file.source}, which has the owner ${file.uid || 0} and the mode ${octal(file.mode)}`,
    ...replaced(evidence, right),
  };
}

function notExecutable(
  evidence: Evidence,
  path: string,
  file: PayloadFile | undefined,
  mount: Mount | undefined,
): Reason {
  const problem = "the command's file is not executable";
  if (file ? isOfProject(evidence, file) : mount && isFromProject(mount))
    return { problem, fix: `Run chmod +x on the project's file, and then ${DEPLOY}.` };
  if (file !== undefined) return { problem, ...replaced(evidence, { ...file, mode: 0o555 }) };
  if (mount?.type !== "bind" || path.includes("..")) {
    return { problem, fix: "Make it executable with chmod +x, and build the image again." };
  }
  const source = posix.join(mount.source ?? "", posix.relative(mount.target, path));
  return { problem, fix: `On ${evidence.node}, run ${command("chmod", "+x", source)}.` };
}

function isFromProject(mount: Mount): boolean {
  return packKeyOf(mount) !== undefined || replacesDirectory(mount);
}

function foreignMount({ task, node }: Evidence, mount: Mount): Reason | undefined {
  const { type, source, target, readOnly } = mount;
  const { user, image } = task.spec.containerSpec;
  if (source === undefined) return undefined;
  if (packKeyOf(mount) !== undefined) {
    return {
      problem: `${userText(user)} has no access to the project's files at ${target}`,
      fix: `Give that user access to them in the project with chmod, and run ${DEPLOY}.`,
    };
  }
  const problem = `${userText(user)} has no access to ${type === "bind" ? "" : "the volume "}${source} at ${target}`;
  if (source.endsWith(".sock")) {
    return {
      problem,
      fix: `Add the socket's group with --group-add. On ${node}, ${command("stat", "-Lc", "%g", source)} prints it.`,
    };
  }
  // The host may need the present owner of its own directory.
  if (type !== "volume" || readOnly || user === undefined || source.includes("{{")) {
    return {
      problem,
      fix: `Give that user access to it on ${node} with chown or chmod, or name its owner with --user.`,
    };
  }
  const run = [
    "docker",
    "run",
    "--rm",
    "--user",
    "0",
    "--volume",
    `${source}:/volume`,
    "--entrypoint",
    "chown",
  ];
  return {
    problem,
    fix: `On ${node}, run ${command(...run, task.spec.pinnedImage?.id ?? image, "-R", user, "/volume")}.`,
  };
}

function readOnlyMount(
  { service }: Evidence,
  { type, source, target, volumeOptions, bindOptions }: Mount,
): Reason {
  const isPlain = source !== undefined && !volumeOptions && !bindOptions;
  const writable = update(
    service.spec,
    "--mount-add",
    `type=${type},source=${source},target=${target}`,
  );
  return {
    problem: `the program writes to ${target}, which is mounted read-only`,
    ...(isPlain
      ? advice`Run ${writable}.`
      : { fix: "Remove the option readonly or ro from that mount." }),
  };
}

function missingSecret({ snapshot, service, task, lines }: Evidence): Reason | undefined {
  const name = captured(
    lines.filter((line) => /no such file/i.test(line)),
    /\/run\/secrets\/([\w.-]*\w)/,
  );
  if (name === undefined) return undefined;
  const path = `/run/secrets/${name}`;
  const files = payloadFiles(task.spec.containerSpec).filter(({ kind }) => kind === "secret");
  if (files.some((file) => file.path === path)) return undefined;
  const problem = `the program reads ${path}, and the service has no secret there`;
  if (snapshot.list("secret").some(({ spec }) => spec.name === name)) {
    return { problem, ...advice`Run ${update(service.spec, "--secret-add", name)}.` };
  }
  const others =
    files.length === 0
      ? ""
      : ` Or let the program read ${files.map((file) => file.path).join(" or ")}.`;
  return { problem, fix: `Add a secret with --secret-add source=SECRET,target=${name}.${others}` };
}

function replaced(
  { service }: Evidence,
  { kind, source, name, uid, gid, mode }: PayloadFile,
): Advice {
  const value = `source=${source},target=${name},uid=${uid || 0},gid=${gid || 0},mode=${octal(mode)}`;
  return advice`Run ${update(service.spec, `--${kind}-rm`, source, `--${kind}-add`, value)}.`;
}

function userText(user: string | undefined): string {
  return user === undefined ? "the image's user" : `the user ${user}`;
}

function octal(mode: number): string {
  return `0${mode.toString(8)}`;
}
