/**
 * Finds the names of services in commands and variables. In Compose such a name leads to a container. In a stack it leads
 * to a virtual IP, which has only ready tasks behind it. Pure.
 */
import { type Project, replicasOf } from "./project.ts";
import type { Section } from "./section.ts";

const WORD = /[\w.-]+/g;
/** The text around a word is examined up to this length. */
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

/** The kernel's limit. */
const HOSTNAME_LENGTH_MAX = 64;

interface Word {
  /** In lower case. */
  readonly name: string;
  /** Whether the text around it shows that it names a host. Otherwise it may. */
  readonly isHost: boolean;
}

function wordsOf(text: string): readonly Word[] {
  return [...text.matchAll(WORD)].flatMap(({ 0: word, index }) => {
    const before = text.slice(Math.max(0, index - CONTEXT_LENGTH), index);
    const after = text.slice(index + word.length, index + word.length + CONTEXT_LENGTH);
    // An option may be joined to its value, as in `mysqladmin -hdb`.
    if (word.startsWith("-h")) return [{ name: word.slice(2).toLowerCase(), isHost: true }];
    if (BEFORE_OTHER.test(before) || AFTER_USER.test(after)) return [];
    const isHost = PORT.test(after) || BEFORE_HOST.some((pattern) => pattern.test(before));
    return isHost || index > 0 ? [{ name: word.toLowerCase(), isHost }] : [];
  });
}

function hostsOf(words: readonly Word[]): readonly string[] {
  return words.filter(({ isHost }) => isHost).map(({ name }) => name);
}

/** With the service's variables expanded. */
function wordsOfCheck(service: Section): readonly Word[] {
  const check = service.section("healthcheck");
  if (check.flag("disable") === true) return [];
  const variables = service.mapping("environment") ?? {};
  const [, ...command] = check.texts("test") ?? [];
  const expanded = command.join(" ").replaceAll(VARIABLE, (all, braced, fallback, bare) => {
    const value = variables[String(braced ?? bare)];
    return typeof value === "string" ? value : String(fallback ?? all);
  });
  return wordsOf(expanded);
}

/** The hosts that the service's health check asks. */
export function hostsOfCheck(service: Section): readonly string[] {
  return hostsOf(wordsOfCheck(service));
}

/** The hosts in the service's variables and command, by key. */
export function hostsOfProgram(
  service: Section,
): readonly (readonly [key: string, host: string])[] {
  const variables = Object.entries(service.mapping("environment") ?? {});
  const texts = [
    ...variables.map(([name, value]) => ["environment", `${name}=${String(value)}`] as const),
    ...["entrypoint", "command"].map((key) => [key, service.texts(key)?.join(" ") ?? ""] as const),
  ];
  return texts.flatMap(([key, text]) => hostsOf(wordsOf(text)).map((host) => [key, host] as const));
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

/** A service that uses its own name gets it as its host name, which /etc/hosts resolves to the task itself. */
export function hostnameOf(project: Project, key: string, service: Section): string | undefined {
  const own = namesOfService(project, key);
  const uses = [
    ...hostsOfCheck(service).map((host) => ["healthcheck", host] as const),
    ...hostsOfProgram(service),
  ].filter(([, host]) => own.has(host));
  const [from, used] = uses[0] ?? [
    "healthcheck",
    wordsOfCheck(service).find(({ name }) => own.has(name))?.name,
  ];
  let hostname = service.text("hostname");
  // Programs tell replicas apart by their host names.
  const isFree = hostname === undefined && replicasOf(service) <= 1;
  if (isFree && used !== undefined && used.length <= HOSTNAME_LENGTH_MAX) {
    hostname = used;
    service.note(from, `The task gets the host name ${used}, so that this name leads to itself`);
  }
  const full = hostname?.toLowerCase();
  const resolved = [full, full?.split(".")[0]];
  for (const [where, host] of uses.filter(([, name]) => !resolved.includes(name))) {
    const problem = `The name ${host} leads only to ready tasks`;
    const fix = `Write ${hostname === undefined || hostname.includes("{{") ? "localhost" : `localhost or ${hostname}`}`;
    if (where === "healthcheck")
      service.lose(where, `${problem}, so the check cannot pass. ${fix}`);
    else
      service.note(
        where,
        `${problem}, and the program cannot listen at it. ${fix} for the task itself`,
      );
  }
  return hostname;
}
