/** Go templates in a service's environment, mounts and host name, filled in for one task on one node. */

import { defined } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import { quote } from "../go-template/format.ts";
import { runTemplate, type TemplateInit } from "../go-template/template.ts";
import { type GoStruct, TemplateError, type Value } from "../go-template/values.ts";
import type { ContainerSpec, Labels, Mount, NodeDescription, Task } from "../objects.ts";
import { asReplica } from "./one-off.ts";
import { taskName } from "./task-names.ts";

/** A task's node, as templates name it. */
export interface TemplateNode {
  readonly nodeID: string;
  readonly hostname: string;
  readonly platform: NodeDescription["platform"];
}

/** The options of a volume that may contain templates, as the API has decoded them. */
interface VolumeTexts {
  readonly labels?: Labels;
  readonly driverConfig?: { readonly options?: Labels };
}

type Expand = (text: string) => string;

/** Returns the task's container spec with all templates expanded. Throws the reason for which the task is rejected. */
export function expandTemplates(task: Task, node: TemplateNode): ContainerSpec {
  const data = templateData("*template.Context", task, node);
  return expandSpec(task.spec.containerSpec, (text) => fillIn(text, data));
}

/** Expands only the hostname. Undefined if there is none or its template fails. */
export function expandHostname(task: Task, node: TemplateNode): string | undefined {
  const { hostname } = task.spec.containerSpec;
  return hostname === undefined ? undefined : expandText(task, node, hostname);
}

/** Expands one text of the task's spec. Undefined if its template fails. */
export function expandText(task: Task, node: TemplateNode, text: string): string | undefined {
  try {
    return fillIn(text, templateData("*template.Context", task, node));
  } catch (error) {
    if (error instanceof TemplateError) return undefined;
    throw error;
  }
}

/** Throws the first error in the spec's templates. As in SwarmKit, they are expanded for an example task. */
export function checkTemplates(spec: ContainerSpec, labels: Labels): void {
  const names = { service: ["serviceid", "servicename"], task: ["", "taskname", "1"] } as const;
  const node = { nodeID: "nodeid", hostname: "", platform: { architecture: "", os: "" } };
  const data = dataOf("*template.Context", { ...names, labels, node });
  expandSpec(spec, (text) => fillIn(text, data));
}

/** The data that templates can read for a task. `type` is its name in Go, which errors contain. */
export function templateData(type: string, task: Task, node: TemplateNode): GoStruct {
  const { id, serviceID, serviceAnnotations, slot } = asReplica(task);
  return dataOf(type, {
    service: [serviceID, serviceAnnotations.name],
    labels: serviceAnnotations.labels,
    // In a global service, the slot is the node's ID.
    task: [id, taskName(task), slot ? String(slot) : node.nodeID],
    node,
  });
}

interface Names {
  readonly service: readonly [id: string, name: string];
  readonly labels: Labels;
  readonly task: readonly [id: string, name: string, slot: string];
  readonly node: TemplateNode;
}

function dataOf(type: string, { service, labels, task, node }: Names): GoStruct {
  const struct = (name: string, fields: Readonly<Record<string, Value>>) => ({
    type: name,
    fields,
  });
  const [ID, Name] = service;
  const [taskID, name, Slot] = task;
  const { architecture: Architecture, os: OS } = node.platform;
  return struct(type, {
    Service: struct("struct { ID string; Name string; Labels map[string]string }", {
      ID,
      Name,
      Labels: new Map(Object.entries(labels)),
    }),
    Node: struct("struct { ID string; Hostname string; Platform template.Platform }", {
      ID: node.nodeID,
      Hostname: node.hostname,
      Platform: struct("template.Platform", { Architecture, OS }),
    }),
    Task: struct("struct { ID string; Name string; Slot string }", {
      ID: taskID,
      Name: name,
      Slot,
    }),
  });
}

/**
 * Expands a template. A label that the service does not have is empty. Docker refuses `.Service.Labels.name` for such a
 * label, but accepts `index`.
 */
export function fillIn(text: string, data: GoStruct, init: TemplateInit = {}): string {
  return runTemplate(text, data, { missingKey: "zero", ...init });
}

/** Expands all templates in SwarmKit's order, with its error texts. */
function expandSpec(spec: ContainerSpec, expand: Expand): ContainerSpec {
  const { env, mounts, hostname } = spec;
  return {
    ...spec,
    ...defined({
      env: env && about("env failed", () => env.map((line) => expandVariable(line, expand))),
      mounts:
        mounts && about("mounts failed", () => mounts.map((mount) => expandMount(mount, expand))),
      hostname:
        hostname === undefined ? undefined : about("hostname failed", () => expand(hostname)),
    }),
  };
}

/** Adds the name of the expanded field to an error. */
function about<T>(what: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (!(error instanceof TemplateError || error instanceof InvalidParameterError)) throw error;
    throw new InvalidParameterError(`expanding ${what}: ${error.message}`, { cause: error });
  }
}

/** Expands the value of an environment variable, but not its name. */
function expandVariable(line: string, expand: Expand): string {
  const equals = line.indexOf("=");
  if (equals === -1) return line;
  const value = about(`env ${quote(line)}`, () => expand(line.slice(equals + 1)));
  return line.slice(0, equals + 1) + value;
}

function expandMount(mount: Mount, expand: Expand): Mount {
  const { source, target, volumeOptions } = mount;
  return {
    ...mount,
    ...defined({
      source:
        source === undefined
          ? undefined
          : about(`mount source ${quote(source)}`, () => expand(source)),
    }),
    target: about(`mount target ${quote(target)}`, () => expand(target)),
    ...defined({ volumeOptions: volumeOptions && expandVolume(volumeOptions, expand) }),
  };
}

/** Labels and driver options of a volume that is created for the mount. */
function expandVolume(options: NonNullable<Mount["volumeOptions"]>, expand: Expand) {
  const { labels, driverConfig } = options as VolumeTexts;
  const given = driverConfig?.options;
  return {
    ...options,
    ...defined({
      labels: labels && about("volume labels", () => expandValues(labels, expand)),
      driverConfig: given && {
        ...driverConfig,
        options: about("volume driver config", () => expandValues(given, expand)),
      },
    }),
  };
}

function expandValues(texts: Labels, expand: Expand): Labels {
  return Object.fromEntries(
    Object.entries(texts).map(([key, text]) => [
      key,
      about(`map entry ${quote(key)}=${quote(text)}`, () => expand(text)),
    ]),
  );
}
