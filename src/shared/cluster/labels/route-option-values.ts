/** Parsers of a route's options. Each throws an error with the reason. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { parser, wrong } from "./basic-values.ts";
import { asciiHost, parsePath, parsePort, SECRET_NAME } from "./http-values.ts";

/** The proxy keeps this much room in each message for a route's headers. More are refused. */
export const HEADER_BYTES_MAX = 8_192;
/** HAProxy's own bytes for each header. */
const HEADER_OVERHEAD_BYTES = 8;
/** RFC 9110 §5.6.2 */
const HEADER_NAME = /^[\w!#$%&'*+.^`|~-]{1,255}$/;
/** With another value, the two ends would disagree about where a message ends. */
const FRAMING_HEADER = /^(?:connection|content-length|keep-alive|te|transfer-encoding|upgrade)$/i;
const DAY_SECONDS = 86_400;
const HSTS_DIRECTIVES = ["includeSubDomains", "preload"];
const SWITCH: ReadonlyMap<string, boolean> = new Map([
  ...["true", "on", "yes"].map((word) => [word, true] as const),
  ...["false", "off", "no"].map((word) => [word, false] as const),
]);

export interface Header {
  readonly name: string;
  /** Empty removes the header. */
  readonly value: string;
}

export const parseSwitch = parser("is neither true nor false", (text) =>
  SWITCH.get(text.toLowerCase()),
);

/** As `https://example.com/new`, or `//example.com` for the client's own scheme. */
export function parseRedirect(text: string): string {
  const [, scheme = "", name = "", port, path = ""] =
    /^(?:(https?:)\/\/)?([^\s/:*]+)(?::(\d+))?(\/[^\s?#*$]*)?$/i.exec(text) ?? [];
  const host = asciiHost(name);
  if (host === undefined || SWITCH.has(host) || host === "https") {
    throw wrong(
      text,
      "is not a target such as example.com or https://example.com/new. The request's path and query are appended",
    );
  }
  const authority = port === undefined ? host : `${host}:${parsePort(port)}`;
  return `${scheme.toLowerCase()}//${authority}${parsePath(path)}`;
}

/** Makes a route public, although its service has a password. */
export const NO_AUTH = "off";

/** The name of a secret. Undefined for a public route. */
export function parseAuth(text: string): string | undefined {
  if (text === NO_AUTH) return undefined;
  if (SECRET_NAME.test(text)) return text;
  // The value is not repeated, because it may be a password's hash.
  const problem = text === "" ? "the value is empty" : "the value is not the name of a secret";
  throw new InvalidParameterError(
    `${problem}. Put the output of htpasswd into a secret, and name that`,
  );
}

/** The value of `Strict-Transport-Security` (RFC 6797 §6.1), or empty for none. */
export const parseHSTS = parser(
  "is not true, or an age such as 365d or 3600 that includeSubDomains and preload may follow",
  (text) => {
    const [age = "", ...words] = text.toLowerCase().match(/[^\s,;]+/g) ?? [];
    if (SWITCH.get(age) === false) return "";
    const [, count, unit] =
      /^(?:max-age=)?(\d{1,10})([sd]?)$/.exec(SWITCH.has(age) ? "365d" : age) ?? [];
    const directives = HSTS_DIRECTIVES.filter((one) => words.includes(one.toLowerCase()));
    if (count === undefined || directives.length < words.length) return undefined;
    return [`max-age=${Number(count) * (unit === "d" ? DAY_SECONDS : 1)}`, ...directives].join(
      "; ",
    );
  },
);

/** A block of YAML becomes one line. The quotes of a list such as `"a", "b"` stay. */
export function parseHeaderValue(text: string): string {
  const line = text
    .trim()
    .split(/\r?\n/)
    .map((part) => part.trim())
    .join(" ");
  const value = /^(?:"[^"]*"|'[^']*'|`[^`]*`)$/.test(line) ? line.slice(1, -1).trim() : line;
  if (!isHeaderValue(value)) throw new InvalidParameterError("the value has a control character");
  return value === "-" ? "" : value;
}

export function isHeaderValue(value: string): boolean {
  return !/[^\P{Cc}\t]/u.test(value);
}

export function headerNameProblem(name: string): string | undefined {
  if (FRAMING_HEADER.test(name)) return `only the proxy can set ${name}: remove the label`;
  return HEADER_NAME.test(name)
    ? undefined
    : "the key must end with a header's name, such as .X-Frame-Options";
}

export function bytesOfHeaders(headers: readonly Header[]): number {
  return headers.reduce(
    (sum, { name, value }) => sum + Buffer.byteLength(name + value) + HEADER_OVERHEAD_BYTES,
    0,
  );
}

/** The tasks' port for plain HTTP, and perhaps the one for TLS. */
export function parseDefaultPorts(text: string): readonly number[] {
  const isOn = SWITCH.get(text.toLowerCase());
  if (isOn !== undefined) return isOn ? [80, 443] : [];
  if (/^\d+(?:[\s,]+\d+)?$/.test(text)) return text.split(/[\s,]+/).map(parsePort);
  throw wrong(text, "is not the tasks' ports for HTTP and HTTPS, such as 80,443");
}
