/** The host names of tasks, and the names of services in commands and variables. Pure. */
import type { Project } from "./project.ts";
import type { Section } from "./section.ts";

const WORD = /[\w.-]+/g;
/** The length of the text around a word that is examined. */
const CONTEXT_LENGTH = 200;

/** The text before a host's name. */
const BEFORE_HOST = [
  /(?:\/\/|@|\/dev\/(?:tcp|udp)\/)$/,
  /(?:host|addr|bind)[\w-]*["']?[=: ] ?["']?$/i,
  /\s-h ["']?$/,
  /\b(?:curl|wget|nc|ncat|netcat|ping|telnet|nslookup|getent|dig)\b[^|;&]*\s["']?$/,
];
/** The text before the name of a user, a database or a file. Services often have the same name. */
const BEFORE_OTHER =
  /(?:\s(?:-[Uud]|--user|--username|--dbname)[= ]["']?|(?<!\/|\/dev\/(?:tcp|udp))\/)$/;
/** The rest of a URL's user, as in `//postgres:password@db`. */
const AFTER_USER = /^(?::[^\s/,@]*)?@/;
const PORT = /^:\d/;
/** A shell's variable, in braces with an optional default, or bare. */
const VARIABLE = /\$(?:\{(\w+)(?::?[-=]([^{}]*)|:[^{}]*)?\}|(\w+))/g;

/** The limit of a DNS label. */
export const HOSTNAME_LENGTH_MAX = 63;
/** The length of a slot in a host name. A global service or a job has its node's ID in the place of a replica's number. */
const SLOT_LENGTHS = { number: 4, nodeID: 25 } as const;

/** The words whose surrounding text shows that they name a host, in lower case. */
function hostsIn(text: string): readonly string[] {
  return [...text.matchAll(WORD)].flatMap(({ 0: word, index }) => {
    const before = text.slice(Math.max(0, index - CONTEXT_LENGTH), index);
    const after = text.slice(index + word.length, index + word.length + CONTEXT_LENGTH);
    // An option may be joined to its value, as in `mysqladmin -hdb`.
    if (word.startsWith("-h")) return word.slice(2).toLowerCase();
    if (BEFORE_OTHER.test(before) || AFTER_USER.test(after)) return [];
    const isHost = PORT.test(after) || BEFORE_HOST.some((pattern) => pattern.test(before));
    return isHost ? word.toLowerCase() : [];
  });
}

/** The hosts that the service's health check asks. */
export function hostsOfCheck(service: Section): readonly string[] {
  const check = service.section("healthcheck");
  if (check.flag("disable") === true) return [];
  const variables = service.mapping("environment") ?? {};
  const [, ...command] = check.texts("test") ?? [];
  const expanded = command.join(" ").replaceAll(VARIABLE, (all, braced, fallback, bare) => {
    const value = variables[String(braced ?? bare)];
    return typeof value === "string" ? value : String(fallback ?? all);
  });
  return hostsIn(expanded);
}

/** The hosts in the service's variables and command. */
export function hostsOfProgram(service: Section): readonly string[] {
  const variables = Object.entries(service.mapping("environment") ?? {});
  return [
    ...variables.map(([name, value]) => `${name}=${String(value)}`),
    ...["entrypoint", "command"].map((key) => service.texts(key)?.join(" ") ?? ""),
  ].flatMap(hostsIn);
}

/** The names that Compose resolves to the service's container, in lower case. */
export function namesOfService(project: Project, key: string): ReadonlySet<string> {
  const service = project.services.get(key);
  if (service === undefined || service.has("network_mode")) return new Set();
  const aliases = [...service.named("networks").values()].flatMap(
    (attachment) => attachment.texts("aliases") ?? [],
  );
  const container = service.text("container_name") ?? `${project.name}-${key}-1`;
  const names = [key, container, service.text("hostname") ?? key, ...aliases];
  const full = [...service.named("networks").keys()].flatMap((network) => {
    const domain = project.networks.get(network)?.text("name");
    return domain === undefined ? [] : names.map((name) => `${name}.${domain}`);
  });
  return new Set([...names, ...full].map((name) => name.toLowerCase()));
}

/**
 * The host name of a service with a volume, as "shop-db-1". Docker restarts the same container, and programs such as
 * RabbitMQ keep their files below its name. Other services keep a name for each task, because two run during an update.
 */
export function fixedHostname(service: string, isReplicated: boolean): string {
  const room = HOSTNAME_LENGTH_MAX - "-".length - SLOT_LENGTHS[isReplicated ? "number" : "nodeID"];
  return `${service.replaceAll("_", "-").slice(0, room)}-{{.Task.Slot}}`;
}
