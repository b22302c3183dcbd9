/** `weft acme` */

import { readUserFile } from "../../../base/disk/user-files.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import { command } from "../../../base/text/shell-command.ts";
import type { AcmeAnswer, AcmeEnabledAnswer } from "../../../daemon/api/weft/http/acme-answer.ts";
import { certificatesIn } from "../../../shared/certificates/pem.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut } from "../options/actions.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import {
  type OptionTable,
  type OptionValues,
  readOptions,
  splitWords,
} from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describeAcme } from "./acme-table.ts";
import { renew } from "./renew.ts";

const LETS_ENCRYPT = "https://acme-v02.api.letsencrypt.org/directory";
const LETS_ENCRYPT_TERMS = "https://letsencrypt.org/repository/";
/** The leader sends the issuer a few requests. */
const ENABLE_MS_MAX = 120_000;

const OPTIONS = {
  email: { kind: "string", value: "ADDRESS", help: "For enable: your address, for the issuer" },
  agree: { kind: "boolean", help: "For enable: agree to the issuer's terms of service" },
  directory: {
    kind: "string",
    value: "URL",
    help: "For enable: the issuer's ACME directory. Without it, the present issuer or else Let's Encrypt",
  },
  ca: {
    kind: "string",
    value: "FILE",
    help: "For enable: the root certificates for HTTPS to a private issuer",
  },
  "eab-kid": {
    kind: "string",
    value: "ID",
    help: "For enable: the key ID of an external account binding",
  },
  "eab-hmac-key": {
    kind: "string",
    value: "KEY",
    env: "WEFT_EAB_HMAC_KEY",
    help: "For enable: the binding's secret key",
  },
  all: { kind: "boolean", help: "For renew: all names with a certificate from an issuer" },
  revoke: { kind: "boolean", help: "For renew: then revoke the old certificate as compromised" },
  provider: { kind: "string", value: "NAME", help: "For dns: a provider from 'lego dnshelp'" },
  secret: {
    kind: "string",
    value: "NAME",
    help: "For dns: the secret with the provider's variables",
  },
  resolver: {
    kind: "strings",
    value: "ADDRESS",
    help: "For dns: a resolver that sees the zone as the issuer does",
  },
  "skip-propagation-check": {
    kind: "boolean",
    help: "For dns: do not wait until the zone's name servers have the record",
  },
  wildcard: {
    kind: "boolean",
    help: "For dns: order *.ZONE, and use it for the names directly below the zone",
  },
  remove: { kind: "boolean", help: "For dns: use HTTP-01 for the zone again" },
  format: TABLE_FORMAT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;
type Options = OptionValues<typeof OPTIONS>;

const ACTIONS = { status, enable, disable, retry, dns };
const ACTION_NAMES = [...Object.keys(ACTIONS), "renew"];
const refuses = allBut(OPTIONS, "format");

export const acmeCommand: Command = {
  summary: "Order certificates for services' host names, and show their state",
  operands: "[status|enable|disable|retry|renew NAME...|dns ZONE...]",
  actions: {
    status: { options: ["host", "format"], refuses, isDefault: true },
    enable: {
      options: ["host", "email", "agree", "directory", "ca", "eab-kid", "eab-hmac-key"],
      refuses,
    },
    disable: { options: ["host"], refuses },
    retry: { options: ["host"], refuses },
    renew: { options: ["host", "all", "revoke"], refuses },
    dns: {
      options: [
        "host",
        "provider",
        "secret",
        "resolver",
        "skip-propagation-check",
        "wildcard",
        "remove",
      ],
      refuses,
    },
    "dns --remove": { options: ["host", "remove"] },
  },
  description: [
    "'enable' makes an account with an ACME issuer. The leader then orders and renews a certificate for each name in weft.http.host. Weft contacts no issuer before. Works on managers.",
    "'status' lists all names with their certificates. 'retry' repeats failed orders at once, unless the issuer has asked for a pause.",
    "'renew' replaces certificates and their keys, and waits for the result.",
    "'dns' orders the names in a zone with the challenge DNS-01, wildcards included. All managers need the program lego.",
    "'disable' deletes the account's key and ends all orders. The certificates stay in use.",
  ],
  options: OPTIONS,
  examples: [
    "weft acme enable --email me@example.com --agree",
    "weft acme status",
    "weft acme renew --revoke shop.example.com",
    "weft acme dns example.com --provider route53 --secret dns",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const [action = "status", ...names] = operands;
    if (!ACTION_NAMES.includes(action))
      throw new UsageError(`expected one of ${ACTION_NAMES.join(", ")}`);
    if (names.length > 0 && action !== "renew" && action !== "dns")
      throw new UsageError(`${command("weft", "acme", action)} takes no names`);
    if (action === "renew") return await renew(options, names);
    const lines = await ACTIONS[action as keyof typeof ACTIONS](options, names);
    process.stdout.write(`${lines.join("\n")}\n`);
    return 0;
  },
};

async function status({ host, format }: Options): Promise<readonly string[]> {
  const isJson = choiceOf("format", TABLE_FORMATS, format) === "json";
  const answer = (await askDaemon(host, "/weft/acme")) as AcmeAnswer;
  return isJson ? [JSON.stringify(answer, undefined, 2)] : describeAcme(answer);
}

async function enable({ host, email, agree, ca, ...options }: Options): Promise<readonly string[]> {
  if (email === undefined) throw new UsageError("the issuer needs your address: add --email");
  const roots = ca === undefined ? undefined : rootsIn(ca);
  const { Account } = (await askDaemon(host, "/weft/acme")) as AcmeAnswer;
  const directory = options.directory ?? Account?.Directory ?? LETS_ENCRYPT;
  if (!agree) {
    const place = directory === LETS_ENCRYPT ? ` (${LETS_ENCRYPT_TERMS})` : "";
    throw new UsageError(`read the issuer's terms of service${place}, then add --agree`);
  }
  const binding = { EABKeyID: options["eab-kid"], EABHMACKey: options["eab-hmac-key"] };
  const json = { ...binding, Email: email, Agree: true, Directory: directory, Roots: roots };
  const request = { json, timeoutMs: ENABLE_MS_MAX };
  const answer = (await askDaemon(host, "/weft/acme/enable", "POST", request)) as AcmeEnabledAnswer;
  return [
    `Weft orders certificates from ${directory}. 'weft acme status' shows them.`,
    ...(answer.Terms === undefined ? [] : [`You have agreed to ${answer.Terms}`]),
  ];
}

/** Leaves out all else, because the file may have a key too. */
function rootsIn(path: string): string {
  const roots = certificatesIn(decodeAscii(readUserFile(path)));
  if (roots.length === 0) throw new UsageError(`${path} has no certificate in the PEM format`);
  return roots.join("");
}

async function disable({ host }: Options): Promise<readonly string[]> {
  await askDaemon(host, "/weft/acme/disable", "POST");
  return ["Weft orders and renews no certificate. The present ones stay in use."];
}

async function retry({ host }: Options): Promise<readonly string[]> {
  await askDaemon(host, "/weft/acme/retry", "POST");
  return ["Weft repeats the failed orders. 'weft acme status' shows the result."];
}

async function dns(options: Options, zones: readonly string[]): Promise<readonly string[]> {
  const { host, provider, secret, resolver, wildcard, remove } = options;
  if (zones.length === 0) throw new UsageError("expected a zone such as example.com");
  const json = {
    Zones: zones,
    Provider: provider,
    Secret: secret,
    Resolvers: resolver,
    SkipPropagationCheck: options["skip-propagation-check"],
    Wildcard: wildcard,
    Remove: remove,
  };
  await askDaemon(host, "/weft/acme/dns", "POST", { json });
  if (remove) return [`${zones.join(", ")}: removed. The certificates stay in use.`];
  return [`Names in ${zones.join(", ")} use the challenge DNS-01. 'weft acme status' shows them.`];
}
