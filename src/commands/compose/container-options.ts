/** The keys of a service that become the labels `weft.container.*`. */
import { containerLabelProblems } from "../../shared/cluster/labels/label-problems.ts";
import { CONTAINER_PREFIX } from "../../shared/cluster/labels/label-table.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import type { Section } from "./section.ts";

/** One value of a label, and where the file has it. */
interface Option {
  readonly label: string;
  readonly value: string;
  readonly from: Section;
  /** Absent if the value is made of the whole entry. */
  readonly key?: string;
}

/** Lists each value that the cluster would refuse. `targets`: the paths of the service's mounts. */
export function containerLabels(service: Section, targets: readonly string[]): Labels {
  const mounts = targets.map((target) => ({ type: "volume" as const, target }));
  const labels: Record<string, string> = {};
  for (const { label, value, from, key } of optionsOf(service)) {
    const name = `${CONTAINER_PREFIX}${label}`;
    const [problem] = /\s/.test(value)
      ? [`${name} cannot have a space in a value. Use a name without one`]
      : containerLabelProblems({ labels: { ...labels, [name]: value }, mounts });
    if (problem === undefined)
      labels[name] = labels[name] === undefined ? value : `${labels[name]} ${value}`;
    else if (key === undefined) from.loseWhole(problem);
    else from.lose(key, problem);
  }
  return labels;
}

/** The size of /dev/shm comes last, because it depends on `ipc`. */
function optionsOf(service: Section): readonly Option[] {
  const of = (key: string, values: readonly (string | undefined)[]) =>
    values.flatMap((value) =>
      value ? [{ label: key.replace("_", "-"), value, from: service, key }] : [],
    );
  const reservations = service.section("deploy").section("resources").section("reservations");
  return [
    ...of("devices", service.texts("devices") ?? service.list("devices").map(deviceOf)),
    ...service.list("gpus").map(gpusOf),
    ...reservations.list("devices").flatMap(reservedOf),
    ...of("privileged", [service.flag("privileged") === true ? "true" : undefined]),
    ...of("security_opt", service.texts("security_opt") ?? []),
    ...["pid", "ipc", "shm_size"].flatMap((key) => of(key, [service.text(key)])),
  ];
}

function deviceOf(device: Section): string {
  const source = device.text("source") ?? "";
  const target = device.text("target") ?? source;
  const permissions = device.text("permissions") ?? "rwm";
  // A CDI name has no further parts.
  if (permissions !== "rwm") return `${source}:${target}:${permissions}`;
  return target === source ? source : `${source}:${target}`;
}

function reservedOf(request: Section): readonly Option[] {
  const driver = request.text("driver");
  const capabilities = request.texts("capabilities") ?? [];
  if (driver === "cdi") {
    const names = request.texts("device_ids") ?? [];
    return names.map((value) => ({ label: "devices", value, from: request, key: "device_ids" }));
  }
  if (driver === "nvidia" || capabilities.includes("gpu")) return [gpusOf(request)];
  request.leaveOut("Only GPUs and CDI devices can be requested. Name the device under devices");
  return [];
}

/** In the form of `docker run --gpus`. Without a count or IDs, Compose requests all GPUs. */
function gpusOf(request: Section): Option {
  const count = request.number("count") ?? -1;
  const ids = request.texts("device_ids") ?? [];
  const options = Object.entries(request.mapping("options") ?? {});
  const fields = {
    driver: request.text("driver") ?? "",
    count: ids.length > 0 ? "" : count === -1 ? "all" : String(count),
    device: ids.join(),
    capabilities: (request.texts("capabilities") ?? []).filter((name) => name !== "gpu").join(),
    options: csv(options.map(([name, value]) => `${name}=${String(value)}`)),
  };
  const given = Object.entries(fields).filter(([, value]) => value !== "");
  const value = csv(given.map(([name, value]) => `${name}=${value}`));
  return { label: "gpus", value, from: request };
}

/** RFC 4180 §2. */
function csv(fields: readonly string[]): string {
  return fields
    .map((field) => (/[",]/.test(field) ? `"${field.replaceAll('"', '""')}"` : field))
    .join();
}
