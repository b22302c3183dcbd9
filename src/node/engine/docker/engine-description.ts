/** Converts the Engine's `GET /info` to the node's description. */

import { defined, present } from "../../../base/data/defined.ts";
import { mergedResources } from "../../../shared/cluster/nodes/generic-resources.ts";
import type { GenericResource, NodeDescription } from "../../../shared/cluster/objects.ts";
import {
  type DockerPlugin,
  decodeInfo,
  decodePlugins,
  type EngineInfo,
} from "../../../shared/docker/engine-objects.ts";
import type { EngineDescription } from "../engine.ts";
import { settingProblems, settingsOf } from "./engine-settings.ts";

const NANO_CPUS_PER_CPU = 1_000_000_000;
const PLUGIN_TYPES = ["Volume", "Network", "Authorization", "Log"] as const;

/**
 * `managed`: the Engine's `GET /plugins`, the only list with plugins that were installed as images. `configured`: the
 * generic resources of Weft's own configuration.
 */
export function descriptionOf(
  answer: unknown,
  managed: unknown = [],
  configured: readonly GenericResource[] = [],
): EngineDescription {
  const info = decodeInfo(answer);
  const ofEngine = info.GenericResources.flatMap(genericResourceOf);
  const genericResources = mergedResources(ofEngine, configured);
  return {
    hostname: info.Name,
    platform: { architecture: info.Architecture, os: info.OSType },
    resources: defined({
      nanoCPUs: info.NCPU === undefined ? undefined : info.NCPU * NANO_CPUS_PER_CPU,
      memoryBytes: info.MemTotal,
      genericResources: genericResources.length === 0 ? undefined : genericResources,
    }),
    engine: {
      engineVersion: info.ServerVersion ?? "",
      labels: Object.fromEntries(info.Labels.map(labelOf)),
      plugins: [...pluginsOf(info), ...decodePlugins(managed).flatMap(managedPluginOf)],
    },
    ...present({
      keepsContainers: settingsOf(info).keepsContainers,
      hostProblems: settingProblems(info),
    }),
  };
}

/** `node-generic-resources` of the Engine's daemon.json. */
function genericResourceOf(resource: EngineInfo["GenericResources"][number]): GenericResource[] {
  const { DiscreteResourceSpec: discrete, NamedResourceSpec: named } = resource;
  const [kind, amount, name] = [discrete.Kind ?? named.Kind, discrete.Value, named.Value];
  if (kind === undefined) return [];
  if (amount !== undefined) return [{ discreteResourceSpec: { kind, value: amount } }];
  return name === undefined ? [] : [{ namedResourceSpec: { kind, value: name } }];
}

function labelOf(label: string): [string, string] {
  const equals = label.indexOf("=");
  return equals === -1 ? [label, ""] : [label.slice(0, equals), label.slice(equals + 1)];
}

/** By the part of the interface's type after "docker.", as in "docker.logdriver/1.0". Docker shows others as they are. */
const TYPE_BY_CAPABILITY = new Map([
  ["volumedriver", "Volume"],
  ["networkdriver", "Network"],
  ["authz", "Authorization"],
  ["logdriver", "Log"],
]);

function managedPluginOf(plugin: DockerPlugin): NodeDescription["engine"]["plugins"] {
  const name = plugin.Name;
  if (!plugin.Enabled || name === undefined) return [];
  return plugin.Config.Interface.Types.flatMap((text) => {
    const capability = /^docker\.(\w+)\//.exec(text)?.[1];
    if (capability === undefined) return [];
    return [{ type: TYPE_BY_CAPABILITY.get(capability) ?? capability, name }];
  });
}

/** The names of the drivers and legacy plugins in the Engine's `GET /info`. */
export function loadedPluginsOf(answer: unknown): readonly string[] {
  return pluginsOf(decodeInfo(answer)).map(({ name }) => name);
}

function pluginsOf({ Plugins }: EngineInfo): NodeDescription["engine"]["plugins"] {
  return PLUGIN_TYPES.flatMap((type) => Plugins[type].map((name) => ({ type, name })));
}
