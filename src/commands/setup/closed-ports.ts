/** The commands that open ports between the hosts. `weft setup` only prints them. Pure. */
import { isOfIPv6 } from "../../base/net/ip-address.ts";
import type { Finding } from "../doctor/finding.ts";
import type { Plan } from "./plan.ts";
import type { Survey } from "./survey.ts";

export const CLUSTER_PORTS: readonly string[] = ["2377/tcp", "7946/tcp", "7946/udp", "4789/udp"];

/** The ports between the hosts that the doctor advises to open. */
export function closedPortsOf({ cure = "" }: Finding): readonly string[] {
  return (
    /\bopen (\d+\/\w+(?: and \d+\/\w+)?) in [\w' ]*firewall/.exec(cure)?.[1]?.split(" and ") ?? []
  );
}

/** The commands admit only the nodes, because the hosts may have public addresses. */
export function openingAdvice(
  ports: readonly string[],
  hosts: readonly Survey[],
  { manager, steps }: Plan,
): string {
  const all = [...manager.nodes, ...steps].flatMap(
    (each) => ("address" in each && each.address) || [],
  );
  const sources = [...new Set(all)];
  const commands = [...Map.groupBy(hosts, ({ firewall }) => firewall)].flatMap(
    ([firewall, group]) => [
      `As root on ${group.map(({ hostname }) => hostname).join(", ")}${firewall ? "" : ", if rules of your own block them"}:`,
      `  for node in ${sources.join(" ")}; do`,
      ...ports.map((port) => `    ${ruleFor(firewall, port, sources.some(isOfIPv6))}`),
      firewall === "firewalld" ? "  done; firewall-cmd --reload" : "  done",
    ],
  );
  return [
    `All nodes need ${ports.join(", ")} open between them, also in a provider's firewall.`,
    ...commands,
  ].join("\n");
}

function ruleFor(firewall: string, port: string, isIPv6: boolean): string {
  const [number, protocol] = port.split("/");
  if (firewall === "ufw") return `ufw allow from $node to any port ${number} proto ${protocol}`;
  if (firewall === "firewalld")
    return `firewall-cmd --permanent --add-rich-rule "rule family=${isIPv6 ? "ipv6" : "ipv4"} source address=$node port port=${number} protocol=${protocol} accept"`;
  return `${isIPv6 ? "ip6tables" : "iptables"} -I INPUT -s $node -p ${protocol} --dport ${number} -j ACCEPT`;
}
