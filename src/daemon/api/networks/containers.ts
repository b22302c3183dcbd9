/** Containers as the Engine lists and describes them, with the IDs of the cluster's networks and the ports of tasks. */

import { type Json, recordOf, stringOf } from "../../../base/data/decode.ts";
import { TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { PortConfig } from "../../../shared/cluster/objects.ts";
import { jsonOf } from "../engine/engine.ts";
import { exposedPorts } from "../engine/image-ports.ts";
import { type Answer, type ApiCall, passOn } from "../request/call.ts";
import { Filters, readFilters } from "../request/filters.ts";
import { localValues, PlaceholderNetworks } from "./placeholder-networks.ts";
import { describedWithPorts, listedWithPorts, taskOf } from "./task-ports.ts";

export async function listContainers(call: ApiCall): Promise<Answer> {
  const tasks = tasksWanted(call.query);
  const path = withLocalNetworks(call);
  const url = tasks === true ? withTaskLabel(path) : path;
  const ingress = ingressOf(call);
  return await rewritten(call, url, async (all, placeholders) => {
    if (!Array.isArray(all)) return all;
    const wanted = tasks === false ? all.filter((each) => taskOf(each) === undefined) : all;
    const shown = await Promise.all(
      wanted.map(async (each) => {
        const { State, ImageID } = recordOf(each);
        const isExposed = State === "running" && isTaskIn(ingress, each);
        const exposed = isExposed
          ? await call.context.images.of(stringOf(ImageID) ?? "", call.signal)
          : [];
        const ports = { published: hostPortsOf(call, each), exposed };
        const listed = listedWithPorts(placeholders.container(each), ports);
        return hidesIngress(call, each) ? without(ingress, listed) : listed;
      }),
    );
    const isSame = shown.length === all.length && shown.every((each, at) => each === all[at]);
    return isSame ? all : shown;
  });
}

/** The value of the filter `is-task`. The Engine knows only its own swarm's tasks; Weft's are containers with a label. */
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
  return await rewritten(call, call.url, async (container, placeholders) => {
    const { State, Config } = recordOf(container);
    const isExposed = recordOf(State)["Running"] === true && isTaskIn(ingress, container);
    const exposed = isExposed ? exposedPorts(Config) : [];
    const ports = { published: hostPortsOf(call, container), exposed };
    const described = describedWithPorts(placeholders.container(container), ports);
    return hidesIngress(call, container) ? without(ingress, described) : described;
  });
}

function hostPortsOf({ context }: ApiCall, container: unknown): readonly PortConfig[] {
  const taskID = taskOf(container);
  return taskID === undefined ? [] : context.backend.hostPorts(taskID);
}

function hidesIngress({ context }: ApiCall, container: unknown): boolean {
  const taskID = taskOf(container);
  return taskID !== undefined && context.backend.hidesIngress(taskID);
}

/** The name of the ingress network. The Engine does not list the exposed ports of its containers. */
function ingressOf({ context }: ApiCall): string {
  return context.backend.networks().find(({ spec }) => spec.ingress)?.spec.name ?? "";
}

function isTaskIn(network: string, container: unknown): boolean {
  return taskOf(container) !== undefined && Object.hasOwn(networksOf(container), network);
}

/** Leaves out this network, unless the container has no other. */
function without(network: string, container: unknown): unknown {
  const { [network]: _, ...Networks } = networksOf(container);
  if (Object.keys(Networks).length === 0) return container;
  const described = recordOf(container);
  const settings = recordOf(described["NetworkSettings"]);
  return { ...described, NetworkSettings: { ...settings, Networks } };
}

function networksOf(container: unknown): Json {
  return recordOf(recordOf(recordOf(container)["NetworkSettings"])["Networks"]);
}

/** The Engine renames the container. The cluster's DNS then answers its new name. */
export async function renameContainer(call: ApiCall): Promise<Answer> {
  const { backend, engine } = call.context;
  await engine.forward(call.request, call.response, call.url);
  backend.settle("");
  return undefined;
}

/** Sends the Engine's bytes when nothing changes, because JavaScript would round 64-bit numbers. */
async function rewritten(
  call: ApiCall,
  url: string,
  rewrite: (value: unknown, placeholders: PlaceholderNetworks) => Promise<unknown>,
): Promise<Answer> {
  const placeholders = await PlaceholderNetworks.read(call);
  if (placeholders.isEmpty) return await passOn(call, { url });
  const { status, headers, body } = await call.context.engine.get(url, call.signal);
  const value = status === 200 ? jsonOf({ body }) : undefined;
  const shown = await rewrite(value, placeholders);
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
