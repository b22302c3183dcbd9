/** A service's `volumes` and `tmpfs`, and the project's volumes. */
import type { Json } from "../../base/data/decode.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { parseSize } from "../../shared/cluster/labels/container-values.ts";
import { packKeyOf } from "../../shared/cluster/tasks/packs.ts";
import type { DockerCli } from "./docker-cli.ts";
import { asTemplate, withTemplates } from "./escapes.ts";
import { ownName } from "./project.ts";
import { compact, type Section } from "./section.ts";

/** Every tmpfs of a task has these. */
const TMPFS_DEFAULTS = ["rw", "noexec", "nosuid", "nodev", "mode=1777", "mode=01777"];
const TMPFS_MODE = 0o1777;
const TMPFS_ADVICE =
  "A stack sets only the size of a tmpfs, in bytes. Use a volume for other options";

/** Sources that every node has. */
export const SYSTEM_PATH =
  /^\/(?:$|(?:dev|proc|sys)(?:\/|$)|etc\/localtime$|(?:var\/)?run\/docker\.sock$)/;

export function mountsOf(service: Section, cli: DockerCli): readonly Json[] {
  return [
    ...service
      .list("volumes")
      .map((mount) => mountOf(mount, cli))
      .filter((mount) => mount !== undefined),
    ...(service.texts("tmpfs") ?? []).map((entry) => tmpfsOf(service, entry)),
  ];
}

function mountOf(mount: Section, cli: DockerCli): Json | undefined {
  const type = mount.text("type");
  const source = mount.text("source");
  const options = optionsOf(mount, cli);
  if (options === undefined) return undefined;
  return compact({
    type,
    source: source && asTemplate(source),
    target: asTemplate(mount.text("target") ?? ""),
    ...mount.copy("read_only", "consistency"),
    ...options,
  });
}

/** Undefined if the mount is left out. */
function optionsOf(mount: Section, cli: DockerCli): Json | undefined {
  switch (mount.text("type") ?? "") {
    case "bind":
      return { bind: bindOptions(mount) };
    case "volume":
      return volumeOptions(mount, cli);
    case "tmpfs": {
      const tmpfs = mount.section("tmpfs");
      if ((tmpfs.number("mode") ?? TMPFS_MODE) !== TMPFS_MODE) tmpfs.lose("mode", TMPFS_ADVICE);
      return { tmpfs: compact({ size: tmpfs.number("size") }) };
    }
    case "cluster":
      return {};
    default:
      mount.leaveOut("The mount is left out. Use a volume, a bind mount or a config");
      return undefined;
  }
}

function bindOptions(mount: Section): Json {
  const bind = mount.section("bind");
  bind.skip("create_host_path");
  // Compose accepts `:nocopy` here, and nothing is copied to a bind mount.
  mount.section("volume").skip("nocopy");
  const label = bind.text("selinux");
  if (label !== undefined) {
    mount.loseWhole(
      `The SELinux option ${label} is left out, because services relabel no files. With SELinux, run 'chcon -Rt container_file_t' on the path`,
    );
  }
  const source = mount.text("source") ?? "";
  if (!SYSTEM_PATH.test(source) && packKeyOf({ type: "bind", source, target: "" }) === undefined) {
    const text =
      "The path must exist on the task's node, and is not created. Constrain the service to that node, or use a config";
    mount.noteWhole(text, "cli note");
  }
  return bind.copy("propagation");
}

function volumeOptions(mount: Section, cli: DockerCli): Json | undefined {
  // Compose prints the options of `data:/data:Z` under `bind`. The Engine labels every volume as with `z`.
  const bind = mount.section("bind");
  bind.skip("create_host_path", "propagation");
  if (bind.text("selinux") === "Z") {
    mount.noteWhole("The SELinux option Z becomes z: other containers may use the volume too");
  }
  if (!mount.has("source")) {
    mount.noteWhole(
      "Each new task gets an empty volume. Name the volume to keep its data",
      "cli note",
    );
    return {};
  }
  const volume = mount.section("volume");
  if (volume.has("subpath") && !cli.has("subpath")) {
    mount.leaveOut(`The mount is left out, because it has a subpath. ${cli.advice("subpath")}`);
    return undefined;
  }
  return { volume: volume.copy("nocopy", "subpath") };
}

/** From `/run:size=10m,ro`. */
function tmpfsOf(service: Section, entry: string): Json {
  const [target = "", ...rest] = entry.split(":");
  const options = rest.join(":").split(",");
  const size = options.map(sizeOf).findLast((bytes) => bytes !== undefined);
  const isKept = (option: string) =>
    ["", "ro", ...TMPFS_DEFAULTS].includes(option) || sizeOf(option) !== undefined;
  const lost = options.filter((option) => !isKept(option));
  if (lost.length > 0) service.lose("tmpfs", `${target} has no ${lost.join()}. ${TMPFS_ADVICE}`);
  return compact({
    type: "tmpfs",
    target: asTemplate(target),
    read_only: options.includes("ro") || undefined,
    tmpfs: compact({ size }),
  });
}

/** Undefined for other options, and for a size in percent. */
function sizeOf(option: string): number | undefined {
  try {
    return option.startsWith("size=") ? parseSize(option.slice("size=".length)) : undefined;
  } catch (error) {
    if (error instanceof InvalidParameterError) return undefined;
    throw error;
  }
}

export function volumeOf(project: string, key: string, volume: Section): Json {
  const name = ownName(project, key, volume);
  if (volume.flag("external") === true) return compact({ name, external: true });
  return compact({
    name,
    ...volume.copy("driver"),
    driver_opts: withTemplates(volume.mapping("driver_opts")),
    labels: withTemplates(volume.mapping("labels")),
  });
}
