/** Applies a route's options. They are one entry of a map, with users' texts in base64, so no text becomes syntax. */
import type { Header } from "../../shared/cluster/labels/route-option-values.ts";
import { mapFile } from "./haproxy-tables.ts";
import { luaScript } from "./lua/scripts.ts";
import type { ProxyRoute } from "./proxy.ts";

const FIELDS = ["hsts", "redirect", "request", "response", "maintenance"] as const;
type Field = (typeof FIELDS)[number];

/** The content types to compress. HAProxy compares the beginning of a type. Event streams are not among them. */
export const COMPRESSED_TYPES = [
  ...["html", "css", "plain", "xml", "javascript", "csv", "markdown"].map((type) => `text/${type}`),
  ...[
    "json",
    "javascript",
    "x-javascript",
    "xml",
    "xhtml",
    "rss",
    "atom",
    "wasm",
    "ld+json",
    "manifest",
    "problem",
    "vnd.api+json",
  ].map((type) => `application/${type}`),
  "image/svg+xml",
];

/** A route's entry in the map `options`. Undefined if these rules have nothing to do. */
export function optionsEntry({ path = "", options }: ProxyRoute): string | undefined {
  if (options === undefined) return undefined;
  const { hsts = "", redirect = "", strip, requestHeaders = [], responseHeaders = [] } = options;
  const prefix = strip ? [{ name: "x-forwarded-prefix", value: path }] : [];
  const texts: Record<Field, string> = {
    hsts,
    redirect,
    request: `${strip ? path : ""}${linesOf([...prefix, ...requestHeaders])}`,
    response: linesOf(responseHeaders),
    maintenance: options.maintenance ? `${options.maintenance}\n` : "",
  };
  return FIELDS.map((name) => Buffer.from(texts[name]).toString("base64")).join("|");
}

function linesOf(headers: readonly Header[]): string {
  return headers.map(({ name, value }) => `\n${name.toLowerCase()} ${value}`).join("");
}

/** The rules that apply the options. `auth` comes before the request changes, and its answers get HSTS too. */
export function optionRules(directory: string, auth: string): string {
  const field = (name: Field) => `var(txn.options),field(${FIELDS.indexOf(name) + 1},|),b64dec`;
  const given = (name: Field) => `{ ${field(name)} -m len gt 0 }`;
  const target = `%[${field("redirect")}]%[var(txn.rest)] if ${given("redirect")}`;
  return `  http-request set-var(txn.options) var(txn.id),map(${mapFile(directory, "options")})
  http-request lua.show-page if ${given("maintenance")}
  # After a failure of the script, no request may reach a task.
  http-request return status 503 if ${given("maintenance")}
${auth}
  http-request lua.change-request if ${given("request")}
  http-request set-var(txn.rest) pathq if ${given("redirect")}
  http-request set-var(txn.rest) pathq,regsub(^/,) if { var(txn.emptied) -m found } { ${field("redirect")} -m reg //.+/ }
  http-request redirect code 308 location %[var(txn.scheme)]:${target} { ${field("redirect")} -m beg // }
  http-request redirect code 308 location ${target}
  http-response lua.change-response if ${given("response")}
  http-after-response set-header strict-transport-security %[${field("hsts")}] if ${given("hsts")} { var(txn.scheme) -m str https }
`;
}

export function optionScript(): string {
  return luaScript("options", {
    REQUEST_FIELD: FIELDS.indexOf("request") + 1,
    RESPONSE_FIELD: FIELDS.indexOf("response") + 1,
    MAINTENANCE_FIELD: FIELDS.indexOf("maintenance") + 1,
  });
}
