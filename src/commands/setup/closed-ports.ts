/** The commands that open ports between the hosts. `weft setup` only prints them. Pure. */

import { isOfIPv6 } from "../../base/net/ip-address.ts";
import { commandLine } from "../../base/text/shell-command.ts";
import { addressesOf, type Plan } from "./plan.ts";
import type { Survey } from "./survey.ts";

export const CLUSTER_PORTS: readonly string[] = ["2377/tcp", "7946/tcp", "7946/udp", "4789/udp"];

/** The ports of host names. Clients come to them from anywhere. */
const WEB_PORTS = ["80/tcp", "443/tcp"];

/** The commands admit only the nodes to the cluster's ports, because the hosts may have public addresses. */
export function openingAdvice(
  closed: readonly string[],
  hosts: readonly Survey[],
  plan: Plan,
): string {
  const ports = closed.filter((port) => !WEB_PORTS.includes(port));
  const sources = addressesOf(plan);
  const commands = [...Map.groupBy(hosts, ({ firewall }) => firewall)].flatMap(
    ([firewall, group]) => [
      `As root on ${group.map(({ hostname }) => hostname).join(", ")}${firewall ? "" : ", if rules of your own block them"}:`,
      ...(ports.length === 0
        ? []
        : [
            `  for node in ${commandLine(...sources)}; do`,
            ...ports.map((port) => `    ${ruleFor(firewall, port, sources.some(isOfIPv6))}`),
            "  done",
          ]),
      ...(WEB_RULES[firewall] ?? OWN_WEB_RULES),
    ],
  );
  const between =
    ports.length === 0 ? [] : [`All nodes need ${ports.join(", ")} open between them.`];
  return [
    ...between,
    `Host names need ${WEB_PORTS.join(" and ")} open to their clients. A provider's firewall has to allow the same.`,
    ...commands,
  ].join("\n");
}

/** These firewalls keep their rules at a reboot. */
const WEB_RULES: Readonly<Record<string, readonly string[]>> = {
  ufw: ["  ufw allow 80,443/tcp"],
  firewalld: [
    "  firewall-cmd --permanent --add-service=http --add-service=https",
    "  firewall-cmd --reload",
  ],
};
const OWN_WEB_RULES = [
  ...["iptables", "ip6tables"].map(
    (program) => `  ${program} -I INPUT -p tcp -m multiport --dports 80,443 -j ACCEPT`,
  ),
  "A reboot removes these rules. Also add them to the file that loads your rules, such as /etc/iptables/rules.v4.",
];

function ruleFor(firewall: string, port: string, isIPv6: boolean): string {
  const [number, protocol] = port.split("/");
  if (firewall === "ufw") return `ufw allow from $node to any port ${number} proto ${protocol}`;
  if (firewall === "firewalld")
    return `firewall-cmd --permanent --add-rich-rule "rule family=${isIPv6 ? "ipv6" : "ipv4"} source address=$node port port=${number} protocol=${protocol} accept"`;
  return `${isIPv6 ? "ip6tables" : "iptables"} -I INPUT -s $node -p ${protocol} --dport ${number} -j ACCEPT`;
}
