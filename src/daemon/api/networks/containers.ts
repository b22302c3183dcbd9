/** Containers as the Engine lists and describes them, with the IDs of the cluster's networks and the ports of tasks. */

import { isRecord, type Json, recordOf } from "../../../base/data/decode.ts";
import { hasTaskName, TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import { hidesIngress } from "../../../shared/cluster/networks/network-properties.ts";
import type { PortConfig } from "../../../shared/cluster/objects.ts";
import {
  type ContainerRow,
  decodeContainer,
  decodeContainerRows,
} from "../../../shared/docker/engine-objects.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import { type Answer, type ApiCall, passOn } from "../request/call.ts";
import { Filters, readFilters } from "../request/filters.ts";
import { localValues, PlaceholderMapping } from "./placeholder-mapping.ts";
import { describedWithPorts, listedWithPorts } from "./task-ports.ts";

export async function listContainers(call: ApiCall): Promise<Answer> {
  const { images } = call.context;
  const tasks = tasksWanted(call.query);
  const path = withLocalNetworks(call);
  const url = tasks === true ? withTaskLabel(path) : path;
  const ingress = ingressOf(call);
  return await rewritten(call, url, async (all) => {
    if (!Array.isArray(all)) return all;
    const rows = decodeContainerRows(all);
    const wanted = rows.filter(
      (row) => tasks === undefined || tasks === (taskOf(call, row) !== undefined),
    );
    const placeholders = await PlaceholderMapping.of(call, wanted);
    const shown = await Promise.all(
      wanted.map(async (row) => {
        const taskID = taskOf(call, row);
        const listed = placeholders.container(row);
        if (taskID === undefined) return listed;
        const isExposed = row.State === "running" && ingress in row.NetworkSettings.Networks;
        const exposed = isExposed ? await images.of(row.ImageID, call.signal) : [];
        const task = listedWithPorts(listed, row, {
          published: hostPortsOf(call, taskID),
          exposed,
        });
        return isWithoutIngress(call, taskID) ? without(ingress, task) : task;
      }),
    );
    const isSame =
      shown.length === rows.length && shown.every((each, at) => each === rows[at]?.raw);
    return isSame ? all : shown;
  });
}

/** The ID of the task for which this node has created the container. */
function taskOf(
  { context }: ApiCall,
  { Id, Names, Labels }: Pick<ContainerRow, "Id" | "Names" | "Labels">,
): string | undefined {
  const taskID = Labels[TASK_LABEL];
  if (taskID === undefined || hasTaskName(Names, Labels)) return taskID;
  const local = context.backend.member()?.agent.facts.now.tasks.get(taskID);
  return local?.task.status.containerStatus?.containerID === Id ? taskID : undefined;
}

/** The value of the filter `is-task`. The Engine knows only its own swarm's tasks. */
function tasksWanted(query: URLSearchParams): boolean | undefined {
  try {
    const [value = "", ...more] = readFilters(query).get("is-task") ?? [];
    if (more.length > 0) return undefined;
    if (["true", "1"].includes(value)) return true;
    return ["false", "0"].includes(value) ? false : undefined;
  } catch {
    return undefined;
  }
}

function withTaskLabel(path: string): string {
  const url = new URL(path, "http://weft");
  const { "is-task": _, ...filters } = Object.fromEntries(readFilters(url.searchParams));
  const label = [...(filters["label"] ?? []), TASK_LABEL];
  url.searchParams.set("filters", JSON.stringify({ ...filters, label }));
  return `${url.pathname}${url.search}`;
}

export async function inspectContainer(call: ApiCall): Promise<Answer> {
  const ingress = ingressOf(call);
  return await rewritten(call, call.url, async (value) => {
    if (!isRecord(value)) return value;
    const container = decodeContainer(value);
    const { Id = "", Name, Config } = container;
    const taskID = taskOf(call, { Id, Names: [Name], Labels: Config.Labels });
    const placeholders = await PlaceholderMapping.of(call, [container]);
    const described = placeholders.container(container);
    if (taskID === undefined) return described;
    const isExposed = container.State.Running && ingress in container.NetworkSettings.Networks;
    const exposed = isExposed ? Object.keys(container.Config.ExposedPorts) : [];
    const task = describedWithPorts(described, { published: hostPortsOf(call, taskID), exposed });
    return isWithoutIngress(call, taskID) ? without(ingress, task) : task;
  });
}

/** The host-mode ports that a task of this node has now. */
function hostPortsOf({ context }: ApiCall, taskID: string): readonly PortConfig[] {
  const claim = context.backend.member()?.agent.facts.now.claims.get(taskID);
  return claim?.granted === true ? claim.ports : [];
}

/** Whether users see a task of this node without the ingress network. */
function isWithoutIngress({ context }: ApiCall, taskID: string): boolean {
  const local = context.backend.member()?.agent.facts.now.tasks.get(taskID);
  return local !== undefined && hidesIngress(local.task);
}

/** The name of the ingress network. The Engine does not list the exposed ports of its containers. */
function ingressOf({ context }: ApiCall): string {
  return context.backend.networks().find(({ spec }) => spec.ingress)?.spec.name ?? "";
}

/** Leaves out this network, unless the container has no other. */
function without(network: string, container: Json): Json {
  const settings = recordOf(container["NetworkSettings"]);
  const { [network]: _, ...Networks } = recordOf(settings["Networks"]);
  if (Object.keys(Networks).length === 0) return container;
  return { ...container, NetworkSettings: { ...settings, Networks } };
}

/** The Engine renames the container. The cluster's DNS then answers its new name. */
export async function renameContainer(call: ApiCall): Promise<Answer> {
  const { backend, engine } = call.context;
  await engine.forward(call.request, call.response, call.url);
  backend.member()?.agent.attachments.markDirty();
  return undefined;
}

/** Sends the Engine's bytes when nothing changes, because JavaScript would round 64-bit numbers. */
async function rewritten(
  call: ApiCall,
  url: string,
  rewrite: (value: unknown) => Promise<unknown>,
): Promise<Answer> {
  if (call.context.backend.status().state === "inactive") return await passOn(call, { url });
  const { status, headers, body } = await call.context.engine.get(url, call.signal);
  const value = status === 200 ? jsonOf({ body }) : undefined;
  const shown = await rewrite(value);
  if (shown !== value) return { status, body: shown };
  const type = headers["content-type"] ?? "application/json";
  call.response.writeHead(status, { "Content-Type": type, "Content-Length": body.length });
  call.response.end(body);
  return undefined;
}

/** The request's path, in which filters by a network of the cluster also name its placeholder. */
export function withLocalNetworks({ context, query, url }: ApiCall): string {
  let filters: ReadonlyMap<string, readonly string[]>;
  try {
    filters = readFilters(query);
  } catch {
    // The Engine reports what is wrong with the filters.
    return url;
  }
  const network = localValues(context.backend.networks(), new Filters(filters));
  if (network.length === (filters.get("network") ?? []).length) return url;
  const translated = new URL(url, "http://weft");
  const all = { ...Object.fromEntries(filters), network };
  translated.searchParams.set("filters", JSON.stringify(all));
  return `${translated.pathname}${translated.search}`;
}
