/** Converts the Engine's `GET /info` to the node's description. */

import { listOf, numberOf, recordOf, stringOf, stringsOf } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import { mergedResources } from "../../../shared/cluster/generic-resources.ts";
import type { GenericResource, NodeDescription } from "../../../shared/cluster/objects.ts";
import type { RuntimeDescription } from "../runtime.ts";
import { settingsOf } from "./engine-settings.ts";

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
): RuntimeDescription {
  const info = recordOf(answer);
  const cpus = numberOf(info["NCPU"]);
  const ofEngine = listOf(info["GenericResources"]).flatMap(genericResourceOf);
  const genericResources = mergedResources(ofEngine, configured);
  return {
    hostname: stringOf(info["Name"]) ?? "",
    platform: {
      architecture: stringOf(info["Architecture"]) ?? "",
      os: stringOf(info["OSType"]) ?? "",
    },
    resources: defined({
      nanoCPUs: cpus === undefined ? undefined : cpus * NANO_CPUS_PER_CPU,
      memoryBytes: numberOf(info["MemTotal"]),
      genericResources: genericResources.length === 0 ? undefined : genericResources,
    }),
    engine: {
      engineVersion: stringOf(info["ServerVersion"]) ?? "",
      labels: Object.fromEntries(stringsOf(info["Labels"]).map(labelOf)),
      plugins: [...pluginsOf(info["Plugins"]), ...listOf(managed).flatMap(managedPluginOf)],
    },
    ...(settingsOf(info).keepsContainers && { keepsContainers: true }),
  };
}

/** `node-generic-resources` of the Engine's daemon.json. */
function genericResourceOf(value: unknown): readonly GenericResource[] {
  const resource = recordOf(value);
  const discrete = recordOf(resource["DiscreteResourceSpec"]);
  const named = recordOf(resource["NamedResourceSpec"]);
  const kind = stringOf(discrete["Kind"]) ?? stringOf(named["Kind"]);
  const [amount, name] = [numberOf(discrete["Value"]), stringOf(named["Value"])];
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

function managedPluginOf(value: unknown): NodeDescription["engine"]["plugins"] {
  const plugin = recordOf(value);
  const name = stringOf(plugin["Name"]);
  if (plugin["Enabled"] !== true || name === undefined) return [];
  const types = stringsOf(recordOf(recordOf(plugin["Config"])["Interface"])["Types"]);
  return types.flatMap((text) => {
    const capability = /^docker\.(\w+)\//.exec(text)?.[1];
    if (capability === undefined) return [];
    return [{ type: TYPE_BY_CAPABILITY.get(capability) ?? capability, name }];
  });
}

function pluginsOf(value: unknown): NodeDescription["engine"]["plugins"] {
  const plugins = recordOf(value);
  return PLUGIN_TYPES.flatMap((type) => stringsOf(plugins[type]).map((name) => ({ type, name })));
}
