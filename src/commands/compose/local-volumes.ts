/** Named volumes. Compose has one of each, and a cluster has one on every node where a task has mounted it. Pure. */

import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { isShared } from "../../shared/cluster/tasks/failover.ts";
import type { Project } from "./project.ts";
import type { Section } from "./section.ts";

const ONE_NODE = /^\s*node\.(?:hostname|id)\s*==/i;
const CONSTRAINT = "the constraint node.hostname==HOST";

/** A service, and the names of its local volumes. */
interface User {
  readonly key: string;
  readonly service: Section;
  readonly volumes: ReadonlySet<string>;
}

export function isLocalDefinition(volume: Section): boolean {
  const driverConfig = { name: volume.text("driver"), options: volume.mapping("driver_opts") };
  return !isShared({ volumeOptions: { driverConfig } });
}

/** Keeps a task from starting without its data, which never happens in Compose. */
export function volumeLabels(project: Project, service: Section): Labels {
  const stays = !isGlobal(service) && volumesOf(project, service).size > 0;
  return stays ? { [LABELS.volumes.name]: "stay" } : {};
}

function isGlobal(service: Section): boolean {
  return service.section("deploy").text("mode")?.startsWith("global") === true;
}

/** Empty if the file itself says how the service treats its nodes' volumes. */
function volumesOf({ volumes }: Project, service: Section): ReadonlySet<string> {
  const labels = service.section("deploy").labels();
  if (LABELS.volumes.isSet(labels) || LABELS.failover.of(labels)?.ms === 0) return new Set();
  const names = service.list("volumes").flatMap((mount) => {
    const key = mount.text("type") === "volume" ? mount.text("source") : undefined;
    const volume = volumes.get(key ?? "");
    return key !== undefined && volume !== undefined && isLocalDefinition(volume)
      ? [volume.text("name") ?? key]
      : [];
  });
  return new Set(names);
}

/** Lists the services whose tasks may get different copies of a volume. */
export function examineCopies(project: Project): void {
  const users = [...project.services].map(([key, service]) => {
    // A template gives each task or node a volume of its own on purpose.
    const plain = [...volumesOf(project, service)].filter((name) => !name.includes("{{"));
    return { key, service, volumes: new Set(plain) };
  });
  for (const group of groupsOf(users.filter(({ volumes }) => volumes.size > 0))) {
    const problem = problemOf(group);
    if (problem === undefined) continue;
    for (const { service } of group) service.lose("volumes", problem);
  }
}

/** Services that share volumes, directly or through others. */
function groupsOf(users: readonly User[]): readonly (readonly User[])[] {
  const left = new Set(users);
  const groups: User[][] = [];
  for (const first of left) {
    const group = new Set([first]);
    for (const member of group) {
      left.delete(member);
      for (const other of left) if (!other.volumes.isDisjointFrom(member.volumes)) group.add(other);
    }
    groups.push([...group]);
  }
  return groups;
}

/** Tasks are placed one by one, and each follows the first one of its group. */
function problemOf(group: readonly User[]): string | undefined {
  const globals = group.filter(({ service }) => isGlobal(service));
  if (globals.length === group.length) return undefined;
  const constraints = group.map(({ service }) => constraintsOf(service));
  const isAlike = new Set(constraints).size === 1;
  if (isAlike && ONE_NODE.test(constraints[0] ?? "")) return undefined;
  const names = group.map(({ key }) => key).join(", ");
  const fix = `Give ${names} ${CONSTRAINT}, or use a volume that all nodes share, as with NFS`;
  if (globals.length > 0) return `A global service gets another volume on each node. ${fix}`;
  if (isAlike) return undefined;
  return `The services may start on different nodes, and then share no files. ${fix}`;
}

/** Only the constraint that names a node, if there is one. */
function constraintsOf(service: Section): string {
  const given = service.section("deploy").section("placement").texts("constraints") ?? [];
  const all = given.map((constraint) => constraint.replaceAll(" ", ""));
  return (
    all.find((constraint) => ONE_NODE.test(constraint)) ??
    [...all.toSorted(), service.text("platform")].join()
  );
}
