/** `weft lb` */

import { defined } from "../../../base/data/defined.ts";
import { isDomainName, parseListener } from "../../../node/keeper/dns/name-sets.ts";
import { askDaemon } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut, unusedFlagWarnings } from "../options/actions.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TEXT_FORMAT_OPTION,
  TEXT_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { warnOnce } from "../warn-once.ts";
import { haproxyConfiguration } from "./lb-haproxy.ts";
import { nginxConfiguration } from "./lb-nginx.ts";
import {
  type BalancerOptions,
  type BalancerPlan,
  balancerPlan,
  type NodeAnswer,
  type ServiceAnswer,
  WAYS,
} from "./lb-plan.ts";
import { isConfigWord } from "./lb-words.ts";

const OPTIONS = {
  host: MANAGER_HOST_OPTION,
  way: {
    kind: "string",
    value: "mesh|names",
    help: "balance over all nodes (mesh), or over the tasks by their DNS names; default mesh, or names for services that publish in host mode",
  },
  http: { kind: "boolean", help: "balance HTTP requests instead of TCP connections" },
  dns: {
    kind: "strings",
    value: "ADDRESS:PORT",
    default: ["127.0.0.1:9353"],
    help: "DNS server of a node (weft daemon --dns-listen); may be repeated",
  },
  zone: {
    kind: "string",
    value: "NAME",
    default: "weft",
    help: "domain of these names (weft daemon --dns-zone)",
  },
  slots: {
    kind: "string",
    value: "N",
    default: "20",
    help: "most tasks that HAProxy can balance over by name",
  },
  format: TEXT_FORMAT_OPTION,
} as const satisfies OptionTable;

/** HAProxy reserves memory for each slot. */
const SLOTS_MAX = 1_000;

const BALANCERS: Readonly<Record<string, (plan: BalancerPlan) => string>> = {
  haproxy: haproxyConfiguration,
  nginx: nginxConfiguration,
};

export const lbCommand: Command = {
  summary: "Print a load balancer's configuration for a service",
  operands: "haproxy|nginx SERVICE",
  actions: {
    haproxy: { options: Object.keys(OPTIONS) },
    nginx: { options: allBut(OPTIONS, "slots") },
    "--way mesh": { options: allBut(OPTIONS, "dns", "zone", "slots") },
  },
  description: [
    "Prints a complete configuration file for HAProxy or nginx. The balancer may run outside of the cluster or on a node.",
    "With --way mesh the balancer sends connections to all nodes, and the file stays valid when tasks move. With --way names it finds the tasks by DNS and connects to them directly, which needs ports published in host mode. Works on managers.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "printed",
    1: "the service cannot be balanced in this way, or no daemon answers",
    2: "usage error",
  },
  examples: [
    "weft lb haproxy my-web --http > /etc/haproxy/haproxy.cfg && haproxy -c -f /etc/haproxy/haproxy.cfg",
    "weft lb haproxy cache --way names --dns 192.168.99.100:53 --dns 192.168.99.101:53",
    "weft lb nginx dns-cache > /etc/nginx/nginx.conf && nginx -t",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [balancer = "", service, ...more] = operands;
    if (service === undefined || more.length > 0)
      throw new UsageError("expected a balancer and a service, such as haproxy my-web");
    const write = Object.hasOwn(BALANCERS, balancer) ? BALANCERS[balancer] : undefined;
    if (write === undefined)
      throw new UsageError(`the balancer must be haproxy or nginx, not '${balancer}'`);
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const { host } = options;
    const format = choiceOf("format", TEXT_FORMATS, options.format);
    const wanted = balancerOptions(options);
    const [found, nodes] = await Promise.all([
      askDaemon(host, `/services/${encodeURIComponent(service)}`),
      askDaemon(host, "/nodes"),
    ]);
    const plan = balancerPlan(found as ServiceAnswer, nodes as NodeAnswer[], wanted);
    // Without --way, only the service's ports tell which options apply.
    for (const warning of unusedFlagWarnings("lb", lbCommand, ["--way", plan.way, ...words]))
      warnOnce(warning);
    const text = write(plan);
    const answer = { ...plan, configuration: text };
    process.stdout.write(format === "json" ? `${JSON.stringify(answer, undefined, 2)}\n` : text);
    return 0;
  },
};

interface Given {
  readonly way: string | undefined;
  readonly http: boolean;
  readonly dns: readonly string[];
  readonly zone: string;
  readonly slots: string;
}

function balancerOptions({ way, http, dns, zone, slots }: Given): BalancerOptions {
  const count = Number(slots);
  if (!/^\d+$/.test(slots) || count < 1 || count > SLOTS_MAX) {
    throw new UsageError(`--slots must be a number from 1 to ${SLOTS_MAX}, not "${slots}"`);
  }
  if (!isDomainName(zone) || !isConfigWord(zone))
    throw new UsageError(
      `--zone must be a domain name of letters, digits, hyphens and underscores, not "${zone}"`,
    );
  for (const address of dns) {
    if (parseListener(address) === undefined) {
      throw new UsageError(
        `--dns must be an address and a port, such as 192.168.99.100:53, not "${address}"`,
      );
    }
  }
  return {
    http,
    resolvers: dns,
    zone,
    slots: count,
    ...defined({ way: way === undefined ? undefined : choiceOf("way", WAYS, way) }),
  };
}
