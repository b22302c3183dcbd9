/** The hosts that a service's settings and a program's errors name. */

import { onceForEach } from "../../../base/data/memo.ts";
import { UNRESOLVED_HOST } from "../../../base/text/unresolved-host.ts";
import type { ContainerSpec, Service } from "../../../shared/cluster/objects.ts";
import { type Advice, advice, update } from "../commands.ts";

export interface NamedHost {
  /** A name in lower case, or an address. */
  readonly host: string;
  readonly port?: number | undefined;
}

export interface Attempt extends NamedHost {
  /** False if only the settings name the host. The program may not use them. */
  readonly hasFailed: boolean;
}

export const LOCALHOST = "localhost";

/** Further hosts, and the rest of a longer setting, are ignored. */
const HOSTS_MAX = 16;
const TEXT_LENGTH_MAX = 2_000;

const IN_URL =
  /\b(?!unix|file|sqlite|s3|gs)[a-z][a-z\d]{1,15}:\/\/(?:[^\s/@]{1,200}@)?([\w.-]+)(?::(\d{1,5}))?(?![\w.:@$-])/gi;
/** A smaller number is rather an image's tag, as in "postgres:16". */
const WITH_PORT = /(?<![^\s=,"'])([a-z][\w.-]*|127\.0\.0\.1):(80|\d{3,5})(?![\w.:@-])/gi;
/** Its value may look like a host with a port, as "admin:1234". */
const CREDENTIAL = /^\w{0,100}(?:PASS|PASSWORD|SECRET|TOKEN|KEY|AUTH|CREDENTIAL|LOGIN|USER)S?=/i;
const HOST_VARIABLE = /^(\w+)HOST=([\w.-]+)$/;

export const hostsInSettings = onceForEach((spec: ContainerSpec): readonly NamedHost[] =>
  settingsOf(spec)
    .flatMap((text) => {
      const [, prefix, host] = HOST_VARIABLE.exec(text) ?? [];
      if (host === undefined) return [...hostsIn(text, IN_URL), ...hostsIn(text, WITH_PORT)];
      return named(host, spec.env?.find((one) => one.startsWith(`${prefix}PORT=`))?.split("=")[1]);
    })
    .slice(0, HOSTS_MAX),
);

const NO_CONNECTION = /refused|(?:n't|not|failed to|unable to) connect|no route to host/i;
const ADDRESS = /\b(localhost|\d{1,3}(?:\.\d{1,3}){3})\b(?:(?::|['")]?,? \(?port[ =])(\d{1,5}))?/g;

export function hostsInErrors(lines: readonly string[], spec: ContainerSpec): readonly NamedHost[] {
  return lines.flatMap((line) => {
    const unresolved = hostsIn(line, UNRESOLVED_HOST);
    // The error may go on with the resolver's own address.
    if (unresolved.length > 0 || !NO_CONNECTION.test(line)) return unresolved;
    const addresses = hostsIn(line, ADDRESS).slice(-1);
    return addresses.length > 0
      ? addresses
      : hostsInSettings(spec).filter(({ host }) => wordsIn(line).includes(host));
  });
}

export function named(host: string, port?: string | number): NamedHost {
  return {
    host: host === "127.0.0.1" ? LOCALHOST : host.toLowerCase(),
    port: Number(port) || undefined,
  };
}

export function hostText({ host, port }: NamedHost): string {
  return port === undefined ? host : `${host}:${port}`;
}

export function mentions(spec: ContainerSpec, word: string | number): boolean {
  return settingsOf(spec).some((text) => wordsIn(text).includes(String(word)));
}

/** A variable with only a host. Every member may read fixes, so they quote no other value. */
const PLAIN_VARIABLE = /^(\w+=(?:[a-z]+:\/\/)?)([\w.-]+)(?::(\d+))?(\/?)$/;
const ABOUT_HOST = /HOST|ADDR|SERVER|UPSTREAM|BACKEND|:/;

/** The advice to name another host or port. */
export function replacement({ spec }: Service, wrong: NamedHost, right: NamedHost): Advice {
  const { containerSpec } = spec.taskTemplate;
  const changes = (containerSpec.env ?? []).flatMap((variable) => {
    const [, start, host = "", port, end] = PLAIN_VARIABLE.exec(variable) ?? [];
    const isWrongPort =
      port === undefined
        ? wrong.port === right.port
        : (wrong.port ?? Number(port)) === Number(port);
    if (named(host).host !== wrong.host || !isWrongPort || !ABOUT_HOST.test(variable)) return [];
    return `${start}${hostText(named(right.host, port && (right.port ?? port)))}${end}`;
  });
  const use = `Use ${hostText(right)} in place of ${hostText(wrong)}`;
  return changes.length === 1
    ? advice`${use}: run ${update(spec, "--env-add", ...changes)}.`
    : { fix: `${use} in the program's variables, command or configuration.` };
}

function settingsOf({ env = [], command = [], args = [] }: ContainerSpec): readonly string[] {
  return [...env.filter((one) => !CREDENTIAL.test(one)), ...command, ...args].map((text) =>
    text.slice(0, TEXT_LENGTH_MAX),
  );
}

function hostsIn(text: string, pattern: RegExp): readonly NamedHost[] {
  return Array.from(text.matchAll(pattern), ([, host = "", port]) => named(host, port));
}

function wordsIn(text: string): readonly string[] {
  return text.toLowerCase().split(/[^\w.-]+/);
}
