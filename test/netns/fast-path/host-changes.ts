/** Changes of a host that may move the replies for the far client to another uplink. */
import { SUBNET, SUBNET6 } from "../datapath/lab.ts";
import { FAR } from "./clients.ts";

export interface HostChange {
  readonly name: string;
  /** Commands, each as its words. */
  readonly apply: readonly (readonly string[])[];
  readonly undo: readonly (readonly string[])[];
}

/** `port`: on which the tasks listen. */
export function hostChanges(port: number): readonly HostChange[] {
  const marking = `table inet marking { chain prerouting {
    type filter hook prerouting priority -149; tcp sport ${port} meta mark set meta mark | 7; }; }`;
  const byMark = rules("a rule by packet mark", "fwmark 7 lookup 100");
  const routes = (link: "up1" | "up2") =>
    FAR.address.map((to, family) => words(`ip route replace ${to} via ${FAR[link][family]}`));
  return [
    rules(
      "a rule by the tasks' addresses",
      `from ${SUBNET} lookup 100`,
      `from ${SUBNET6} lookup 100`,
    ),
    rules(
      "a rule by the host's address",
      "from 192.168.99.100 lookup 100",
      "from 2001:db8:99::100 lookup 100",
    ),
    rules("a rule by the task's port", `ipproto tcp sport ${port} lookup 100`),
    rules("a rule by the client's port", "ipproto tcp dport 1024-60000 lookup 100"),
    rules("a rule by link", "iif weft0 lookup 100"),
    {
      name: byMark.name,
      apply: [["nft", marking], ...byMark.apply],
      undo: [...byMark.undo, words("nft delete table inet marking")],
    },
    { name: "another route", apply: routes("up2"), undo: routes("up1") },
  ];
}

/** Routing rules for IPv4 and IPv6, behind Weft's own. */
function rules(name: string, ipv4: string, ipv6 = ipv4): HostChange {
  const commands = (verb: string) => [
    words(`ip -4 rule ${verb} priority 2000 ${ipv4}`),
    words(`ip -6 rule ${verb} priority 2000 ${ipv6}`),
  ];
  return { name, apply: commands("add"), undo: commands("delete") };
}

function words(command: string): string[] {
  return command.split(" ");
}
