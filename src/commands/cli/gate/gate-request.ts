/** Reads the command of an SSH client, and allows only the words in one table. Pure. */
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { type OptionTable, parseFlags, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";

export type Access = "read" | "deploy";
export type Verb = keyof typeof RULES;

interface Rule {
  readonly access: Access;
  /** The operands in the usage, as "[NUMBER]". */
  readonly operands: string;
  readonly options: OptionTable;
}

const value = (placeholder: string) => ({ kind: "string", value: placeholder, help: "" }) as const;
const FLAG = { kind: "boolean", help: "" } as const;

/**
 * The allowed commands and their options. An option that a command gains stays closed until it is listed here. The JSON of
 * `stats` would describe all nodes.
 */
const RULES = {
  why: {
    access: "read",
    operands: "[SERVICE]",
    options: { wait: value("DURATION"), format: value("json") },
  },
  logs: {
    access: "read",
    operands: "[SERVICE...]",
    options: {
      follow: { ...FLAG, short: "f" },
      since: value("TIME"),
      tail: { ...value("COUNT"), short: "n" },
    },
  },
  releases: { access: "read", operands: "[NUMBER]", options: { format: value("json") } },
  stats: { access: "read", operands: "[SERVICE]", options: {} },
  rollback: {
    access: "deploy",
    operands: "[NUMBER]",
    options: { wait: value("DURATION"), "dry-run": FLAG },
  },
  deploy: { access: "deploy", operands: "IMAGE...", options: { wait: value("DURATION") } },
} as const satisfies Record<string, Rule>;

/** The characters of a command. No name, image, time or option needs another character, so the words have no quotes. */
const COMMAND = /^[\w@+=:./ -]{1,4000}$/;

export interface GateRequest {
  readonly verb: Verb;
  /** The operands without the stack's own name, which the client may have typed first. */
  readonly operands: readonly string[];
  /** The flags, built anew from the allowed options. Each is one word, so no value can become an option. */
  readonly flags: readonly string[];
}

/** Reads a client's command. Throws a UsageError that lists the allowed ones. */
export function gateRequestOf(command: string, access: Access, stack: string): GateRequest {
  const allowed = Object.entries<Rule>(RULES).filter(([, rule]) =>
    [access, "read"].includes(rule.access),
  );
  try {
    const words = COMMAND.test(command.trim()) ? command.trim().split(/ +/) : [];
    const [verb, ...rest] = words[0] === "weft" ? words.slice(1) : words;
    const [, rule] = allowed.find(([name]) => name === verb) ?? [];
    if (rule === undefined) throw new UsageError("this command is not allowed");
    const { operands, flags } = splitWords(rule.options, rest);
    const own = operands.slice(Number(operands[0] === stack && verb !== "deploy"));
    if (!areOperands(own, rule)) throw new UsageError(`${verb} takes ${rule.operands}`);
    return {
      verb: verb as Verb,
      operands: own,
      flags: Object.entries(parseFlags(rule.options, flags)).map(([name, given]) =>
        given === true ? `--${name}` : `--${name}=${String(given)}`,
      ),
    };
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause;
    const lines = [
      `${cause.message}. This key allows, for the stack ${stack}:`,
      ...allowed.map(usageOf),
    ];
    throw new UsageError(lines.join("\n"), { cause });
  }
}

function areOperands(words: readonly string[], { operands }: Rule): boolean {
  const pattern = operands === "[NUMBER]" ? /^\d+$/ : /^\w/;
  const isCount =
    words.length === 0 ? operands.startsWith("[") : words.length === 1 || operands.includes("...");
  return isCount && words.every((word) => pattern.test(word));
}

function usageOf([verb, { operands, options }]: readonly [string, Rule]): string {
  const flags = Object.entries(options).map(
    ([name, spec]) => ` [--${name}${spec.value ? ` ${spec.value}` : ""}]`,
  );
  return `  ${verb} ${operands}${flags.join("")}`;
}

export interface NamedService {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

/**
 * The name to pass on for the stack, or for one of its services. Commands ignore the case of a name, take it for both a stack
 * and a service, and else for a node or the prefix of an ID. So it must stand for some services of this stack, and no others.
 */
export function ownName(typed: string, stack: string, services: readonly NamedService[]): string {
  const own = services.filter((service) => stackOf(service) === stack);
  if (own.length === 0) throw new UsageError(`the stack ${stack} has no service`);
  const name =
    typed === stack
      ? stack
      : own.find((it) => [typed, `${stack}_${typed}`].includes(it.name))?.name;
  if (name === undefined) {
    const names = own.map((service) => service.name).sort();
    throw new UsageError(`this key reaches only the stack ${stack}, with ${names.join(", ")}`);
  }
  const isOthers = (service: NamedService) =>
    stackOf(service) !== stack &&
    [service.name, stackOf(service)].some((other) => other?.toLowerCase() === name.toLowerCase());
  if (services.some(isOthers))
    throw new UsageError(
      `another stack or service has the name ${name} too, so this key cannot use it`,
    );
  return name;
}
