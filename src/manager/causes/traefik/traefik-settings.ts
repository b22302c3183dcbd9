/** Traefik's settings, as far as services have them: in labels, arguments and variables. Its files are unknown. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { ServiceSpec } from "../../../shared/cluster/objects.ts";

/** By key in lower case, such as `http.routers.shop.rule`. */
export type Settings = ReadonlyMap<string, string>;

export interface EntryPoint {
  /** Undefined if a file has its address. */
  readonly isBehindProxy: boolean | undefined;
  readonly middlewares: readonly string[];
  /** The networks whose PROXY headers it accepts. */
  readonly trusted: readonly string[];
}

const PREFIX = "traefik.";

export const labelSettings = onceForEach(
  ({ labels = {} }: Partial<ServiceSpec>): Settings =>
    below(
      new Map(Object.entries(labels).map(([key, value]) => [key.toLowerCase(), value])),
      PREFIX,
    ),
);

/** Reads `--key=value`, `--key value`, `--key` and `TRAEFIK_KEY=value`. */
export function startSettings({ taskTemplate }: ServiceSpec): Settings {
  const { command = [], args = [], env = [] } = taskTemplate.containerSpec;
  const settings = new Map<string, string>();
  for (const variable of env) {
    const [, key, value = ""] = /^TRAEFIK_([^=]+)=(.*)$/s.exec(variable) ?? [];
    if (key !== undefined) settings.set(key.toLowerCase().replaceAll("_", "."), value);
  }
  const words = [...command, ...args];
  for (const [at, word] of words.entries()) {
    const next = words[at + 1] ?? "-";
    const [, name, value = next.startsWith("-") ? "true" : next] =
      /^--([^=]+)(?:=(.*))?$/s.exec(word) ?? [];
    const key = name?.toLowerCase();
    // A repeated flag extends its list.
    if (key !== undefined) settings.set(key, [...listOf(settings.get(key)), value].join());
  }
  return settings;
}

/** By name. */
export function entryPointsOf(traefik: ServiceSpec): ReadonlyMap<string, EntryPoint> {
  const ports = LABELS.httpDefault.of(traefik.labels) ?? [];
  const found = new Map<string, EntryPoint>();
  for (const [name, own] of sections(startSettings(traefik), "entrypoints.")) {
    const port = /:(\d+)(?:\/tcp)?$/.exec(own.get("address") ?? "")?.[1];
    found.set(name, {
      isBehindProxy: port === undefined ? undefined : ports.includes(Number(port)),
      middlewares: listOf(own.get("http.middlewares")),
      trusted: flagOf(own.get("proxyprotocol.insecure"))
        ? ["0.0.0.0/0"]
        : listOf(own.get("proxyprotocol.trustedips")),
    });
  }
  return found;
}

/** The settings of each name that follows the prefix. */
export function sections(settings: Settings, prefix: string): ReadonlyMap<string, Settings> {
  const found = new Map<string, Map<string, string>>();
  for (const [key, value] of below(settings, prefix)) {
    const [name = "", ...rest] = key.split(".");
    found.set(name, (found.get(name) ?? new Map<string, string>()).set(rest.join("."), value));
  }
  return found;
}

function below(settings: Settings, prefix: string): Settings {
  const entries = [...settings].filter(([key]) => key.startsWith(prefix));
  return new Map(entries.map(([key, value]) => [key.slice(prefix.length), value]));
}

/** In lower case. A name from labels loses its provider, so `auth@swarm` is `auth`. */
export function listOf(text = ""): readonly string[] {
  return (text.toLowerCase().match(/[^\s,]+/g) ?? []).map((name) =>
    name.replace(/@(?:docker|swarm)$/, ""),
  );
}

export function flagOf(text: string | undefined): boolean | undefined {
  return text === undefined ? undefined : /^(?:1|t|true)$/i.test(text.trim());
}
