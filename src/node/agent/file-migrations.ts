/** Brings the agent's files into today's form (agent-files.ts). */
import { lstat, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { defined, present } from "../../base/data/defined.ts";
import { partsOf } from "../../base/data/json-parts.ts";
import { syncEntries } from "../../base/disk/files.ts";
import type { JournaledFile } from "../../base/disk/journaled-file.ts";
import { canonicalPath } from "../../shared/cluster/labels/http-values.ts";
import type { Task, TaskStatus } from "../../shared/cluster/objects.ts";
import type { HttpRoute } from "../../shared/cluster/routes/http-labels.ts";
import { migratedTask } from "../../shared/cluster/tasks/task-migrations.ts";
import type { MeshEndpoint, MeshService } from "../../shared/mesh/mesh.ts";
import type { StoredMesh } from "./stored-mesh.ts";

interface OldFile {
  /** The file with the higher number is the newer one. Version 0.1.0 writes none, and knows only memory.json. */
  readonly sequence?: number;
  readonly tasks?: readonly Task[];
  readonly statuses?: Readonly<Record<string, TaskStatus>>;
  readonly mesh?: unknown;
}

/**
 * Moves the node's tasks to assigned.json. Versions up to 0.6.0 have them in tasks.json and in memory.json. While a daemon
 * of 0.6.0 runs, tasks.json is a link into /run, and assigned.json counts.
 */
export async function migrateTasks(assigned: JournaledFile, memory: JournaledFile): Promise<void> {
  const path = join(dirname(assigned.path), "tasks.json");
  const [entry, current] = await Promise.all(
    [path, assigned.path].map((each) => lstat(each).catch(() => undefined)),
  );
  const isOrdinary = entry?.isSymbolicLink() === false;
  if (isOrdinary || current === undefined) {
    const own = isOrdinary ? await parsed(readFile(path, "utf8")) : undefined;
    const all = await parsed(memory.read());
    const isAllNewer = all?.tasks && (all.sequence ?? Infinity) > (own?.sequence ?? -1);
    const newest = isAllNewer ? all : own;
    if (newest !== undefined) await assigned.write(partsOf(ownTasksOf(newest)));
  }
  if (entry === undefined) return;
  await rm(path, { force: true });
  await syncEntries(dirname(path));
}

/** Undefined for a missing or damaged file. */
function parsed(text: Promise<string>): Promise<OldFile | undefined> {
  return text.then((json) => JSON.parse(json) as OldFile).catch(() => undefined);
}

function ownTasksOf(file: OldFile): object {
  const { mesh: _, tasks = [], statuses = {}, ...rest } = file;
  const known = tasks.flatMap((task) => {
    const status = statuses[task.id];
    return status === undefined ? [] : [[task.id, migratedTask({ ...task, status }).status]];
  });
  return { ...rest, tasks: tasks.map(migratedTask), statuses: Object.fromEntries(known) };
}

interface OldEndpoint extends Omit<MeshEndpoint, "address"> {
  readonly address?: string;
  /** Versions before 0.3.0 write these two in place of `address`, `addresses6` and `portTargets`. */
  readonly addresses?: readonly string[];
  readonly ledPorts?: readonly string[];
}

interface OldService extends Omit<MeshService, "endpoints" | "ports"> {
  /** Versions before 0.3.0 leave it out in overlay networks. */
  readonly ports?: MeshService["ports"];
  readonly endpoints: readonly OldEndpoint[];
  /** Version 0.4.0 writes these fields here if the service has a shared port. */
  readonly sharing?: Pick<MeshService, "ports" | "floating">;
  /** Versions up to 0.4.0 write the main route here. `routes` has all others. */
  readonly http?: HttpRoute;
}

export function migratedMesh(
  mesh: Omit<StoredMesh, "networks"> & Partial<Pick<StoredMesh, "networks">>,
): StoredMesh {
  const networks = (mesh.networks ?? []).map((overlay) => ({
    ...overlay,
    kind: "overlay" as const,
    services: overlay.services.map(migratedService),
    containers: overlay.containers.map(migratedEndpoint),
  }));
  return { ...mesh, services: mesh.services.map(migratedService), networks };
}

function migratedService({ sharing, http, ...service }: OldService): MeshService {
  const routes = http && [withCanonicalPath(http), ...(service.routes ?? [])];
  return {
    ports: [],
    ...service,
    ...sharing,
    ...defined({ routes }),
    endpoints: service.endpoints.map(migratedEndpoint),
  };
}

/** Version 0.3.0 stores a path as the label has it. */
function withCanonicalPath(route: HttpRoute): HttpRoute {
  return { ...route, ...defined({ path: route.path && canonicalPath(route.path) }) };
}

function migratedEndpoint(stored: OldEndpoint): MeshEndpoint {
  const { addresses = [], ledPorts: portTargets, ...endpoint } = stored;
  const [address = "", ...addresses6] = addresses;
  return { address, ...endpoint, ...present({ addresses6, portTargets }) };
}
