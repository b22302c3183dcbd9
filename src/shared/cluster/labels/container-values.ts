/**
 * Reads the values of `docker run`'s options, in the forms of Docker's CLI. Each parser throws an InvalidParameterError
 * with the reason. Pure.
 */
import { InvalidParameterError } from "../../../base/errors.ts";
import type { Labels } from "../objects.ts";
import { wrong } from "./basic-values.ts";

export type Device =
  | {
      readonly kind: "path";
      readonly onHost: string;
      readonly inContainer: string;
      readonly permissions: string;
    }
  /** A name of the Container Device Interface, as `nvidia.com/gpu=0`. */
  | { readonly kind: "cdi"; readonly name: string };

export interface GPURequest {
  /** Empty for any driver with the capabilities. */
  readonly driver: string;
  /** -1 for all, and 0 with `deviceIDs`. */
  readonly count: number;
  readonly deviceIDs: readonly string[];
  readonly capabilities: readonly string[];
  readonly options: Labels;
}

const CDI_NAME = /^[a-z][\w.-]*\/[a-z][\w.-]*=[a-z\d][\w.:-]*$/i;
const SIZE = /^(\d{1,20}(?:\.\d{1,20})?) ?(?:b|([kmgtp])(?:i?b)?)?$/i;
/** The spellings of Go's strconv.ParseBool. */
const TRUE = ["true", "1", "t", "T", "TRUE", "True"];
const FALSE = ["false", "0", "f", "F", "FALSE", "False"];
const GPU_KEYS = ["count", "device", "driver", "capabilities", "options"];

/** Accepts blanks and an empty text, so the API stores them as typed. Another text would replace the tasks. */
export function option<Value>(parse: (text: string) => Value): (text: string) => Value | undefined {
  return (text) => (text.trim() === "" ? undefined : parse(text.trim()));
}

/** White space separates values, because a value may contain commas. */
export function valuesOf(text: string): readonly string[] {
  return text.split(/\s/).filter((value) => value !== "");
}

export function parseBoolean(text: string): boolean {
  if (TRUE.includes(text) || FALSE.includes(text)) return TRUE.includes(text);
  throw wrong(text, "is neither true nor false");
}

/** In bytes. All units are powers of 1024. */
export function parseSize(text: string): number {
  const [, number, unit = " "] = SIZE.exec(text) ?? [];
  const bytes = Math.floor(Number(number) * 1024 ** " kmgtp".indexOf(unit.toLowerCase()));
  if (Number.isSafeInteger(bytes)) return bytes;
  throw wrong(text, "is not a size");
}

/** `HOST[:CONTAINER][:PERMISSIONS]`, or a CDI name. */
export function parseDevice(text: string): Device {
  if (CDI_NAME.test(text)) return { kind: "cdi", name: text };
  if (/,(?:\/|$)/.test(text)) throw withCommas(text);
  const [onHost = "", ...rest] = text.split(":");
  const isLastAMode = rest.length === 2 || isPermissions(rest[0] ?? "");
  const permissions = (isLastAMode ? rest.pop() : undefined) ?? "rwm";
  const [inContainer = onHost, ...surplus] = rest;
  if (surplus.length > 0 || !onHost.startsWith("/") || !inContainer.startsWith("/")) {
    throw wrong(text, "is neither /HOST[:/CONTAINER][:PERMISSIONS] nor a CDI name");
  }
  if (!isPermissions(permissions)) throw wrong(text, "has other permissions than r, w and m");
  return { kind: "path", onHost, inContainer, permissions };
}

function isPermissions(text: string): boolean {
  return /^[rwm]+$/.test(text) && new Set(text).size === text.length;
}

/** One line of CSV, as `all` or `driver=nvidia,"device=0,1"`. */
export function parseGPURequest(text: string): GPURequest {
  const pairs = csvFields(text).map((field) =>
    pairOf(field.includes("=") ? field : `count=${field}`),
  );
  const fields = new Map(pairs);
  const [unknown] = pairs.find(([key]) => !GPU_KEYS.includes(key)) ?? [];
  if (unknown !== undefined) throw wrong(unknown, `is none of ${GPU_KEYS.join(", ")}`);
  if (fields.size < pairs.length || (fields.has("count") && fields.has("device"))) {
    throw wrong(text, 'selects GPUs twice or repeats a key. A list needs quotes, as "device=0,1"');
  }
  const listOf = (key: string) => fields.get(key)?.split(",") ?? [];
  const [deviceIDs, capabilities] = [listOf("device"), listOf("capabilities")];
  if ([...deviceIDs, ...capabilities].includes("")) throw wrong(text, "has an empty name");
  const options = fields.get("options");
  return {
    driver: fields.get("driver") ?? "",
    count: deviceIDs.length > 0 ? 0 : parseCount(fields.get("count") ?? "1"),
    deviceIDs,
    capabilities: [...new Set([...capabilities, "gpu"])],
    options: options ? Object.fromEntries(csvFields(options).map(pairOf)) : {},
  };
}

function parseCount(text: string): number {
  if (text === "all" || text === "-1") return -1;
  if (/^[1-9]\d{0,5}$/.test(text)) return Number(text);
  throw wrong(text, "is neither all nor a number of GPUs");
}

/** RFC 4180 §2. */
function csvFields(line: string): readonly string[] {
  const matches = [...`${line},`.matchAll(/(?:"((?:[^"]|"")*)"|([^",]*)),/gy)];
  const length = matches.reduce((sum, [field]) => sum + field.length, 0);
  if (length <= line.length)
    throw wrong(line, 'has a misplaced quote. Quote a whole field, as "device=0,1"');
  return matches.map(([, quoted, plain]) => plain ?? (quoted ?? "").replaceAll('""', '"'));
}

function pairOf(field: string): readonly [string, string] {
  const [key = "", ...value] = field.split("=");
  return [key, value.join("=")];
}

/** In the Engine's form, `KEY=VALUE`. A seccomp profile in JSON may contain white space, so it must come last. */
export function parseSecurityOpts(text: string): readonly string[] {
  const at = text.search(/(?<!\S)seccomp[=:]\{/);
  if (at === -1) return valuesOf(text).map(parseSecurityOpt);
  const profile = checkedProfile(text.slice(text.indexOf("{", at)));
  return [...valuesOf(text.slice(0, at)).map(parseSecurityOpt), `seccomp=${profile}`];
}

function parseSecurityOpt(text: string): string {
  // Compose files often have the older separator, a colon.
  const [key, value] = pairOf(text.includes("=") ? text : text.replace(":", "="));
  // Only SELinux's levels contain commas, as in s0:c100,c200.
  if (/,(?!c\d)/.test(text)) throw withCommas(text);
  const only = (form: RegExp, problem: string) => {
    if (!form.test(value)) throw wrong(text, problem);
    return `${key}=${value}`;
  };
  switch (key) {
    case "no-new-privileges":
    case "writable-cgroups":
      return `${key}=${text === key || parseBoolean(value)}`;
    case "apparmor":
      return only(/./, "names no profile");
    case "label":
      return only(
        /^(?:disable$|nested$|(?:user|role|type|level|filetype):.)/,
        "has none of disable, user:, role:, type: and level:",
      );
    case "seccomp":
      return only(
        /^(?:unconfined|builtin)$/,
        "is a file on the client, which nodes cannot read. Write its content last, as seccomp={…}",
      );
    case "systempaths":
      return only(/^unconfined$/, "is not systempaths=unconfined");
    default:
      throw wrong(
        key,
        "is none of apparmor, label, no-new-privileges, seccomp, systempaths, writable-cgroups",
      );
  }
}

function checkedProfile(json: string): string {
  try {
    JSON.parse(json);
  } catch {
    throw new InvalidParameterError("the seccomp profile is not JSON, or is not the last value");
  }
  // Writing it again would round the 64-bit arguments of system calls.
  return json.trim();
}

/** One of these modes, or the namespace of another container. */
export function parseNamespace(text: string, modes: readonly string[]): string {
  if (modes.includes(text) || /^container:[a-z\d][\w.-]*$/i.test(text)) return text;
  if (text.startsWith("service:")) {
    throw wrong(text, "is not possible, because another service's tasks may run on other nodes");
  }
  throw wrong(text, `is none of ${modes.join(", ")}, container:NAME`);
}

function withCommas(text: string): InvalidParameterError {
  return wrong(text, "has a comma. Separate values with spaces");
}
