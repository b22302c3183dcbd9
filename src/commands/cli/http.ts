/** `weft http` */
import { defined } from "../../base/data/defined.ts";
import type { HttpAnswer } from "../../daemon/api/weft/http/http-answer.ts";
import { askDaemon } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "./options/common-options.ts";
import { type OptionTable, readOptions } from "./options/options.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  "trust-headers": {
    kind: "strings",
    value: "NETWORKS",
    help: "The proxies whose X-Forwarded-For and X-Forwarded-Proto count, or none",
  },
  "trust-proxy-protocol": {
    kind: "strings",
    value: "NETWORKS",
    help: "The balancers that begin each connection with the PROXY protocol, or none",
  },
  "access-log": {
    kind: "string",
    value: "on|off",
    help: "Write one line for each request to its node's journal",
  },
  format: TABLE_FORMAT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

export const httpCommand: Command = {
  summary: "Show or change the trusted proxies and the access log of host names",
  description: [
    "The settings apply to ports 80 and 443 of all nodes. Each flag replaces its own setting, and the others stay. Works on managers.",
  ],
  options: OPTIONS,
  examples: ["weft http --trust-headers 10.0.8.0/24,10.0.9.0/24", "weft http --access-log on"],
  async run(words) {
    const {
      host,
      format,
      "access-log": log,
      ...options
    } = readOptions(OPTIONS, { words, env: process.env });
    const isJson = choiceOf("format", TABLE_FORMATS, format) === "json";
    const json: Partial<HttpAnswer> = defined({
      TrustHeaders: networksIn(options["trust-headers"]),
      TrustProxyProtocol: networksIn(options["trust-proxy-protocol"]),
      AccessLog:
        log === undefined ? undefined : choiceOf("access-log", ["on", "off"], log) === "on",
    });
    const isChange = Object.keys(json).length > 0;
    const asked = isChange
      ? askDaemon(host, "/weft/http", "POST", { json })
      : askDaemon(host, "/weft/http");
    const answer = (await asked) as HttpAnswer;
    process.stdout.write(`${isJson ? JSON.stringify(answer, undefined, 2) : describe(answer)}\n`);
    return 0;
  },
};

/** Providers publish their networks one in each line. A failed download must not empty the list. */
function networksIn(values: readonly string[]): readonly string[] | undefined {
  if (values.length === 0) return undefined;
  const words = values.join().match(/[^\s,]+/g);
  if (words === null)
    throw new UsageError("the list of networks is empty: write none to trust nobody");
  return words.join() === "none" ? [] : words;
}

function describe({ TrustHeaders, TrustProxyProtocol, AccessLog }: HttpAnswer): string {
  return [
    `Trust headers:         ${TrustHeaders.join(", ") || "none"}`,
    `Trust PROXY protocol:  ${TrustProxyProtocol.join(", ") || "none"}`,
    `Access log:            ${AccessLog ? "on" : "off"}`,
  ].join("\n");
}
