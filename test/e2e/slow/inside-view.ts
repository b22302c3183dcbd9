/**
 * What a task sees of itself, for each combination of networks and ports. DIFFERENCES has all that Weft and Docker Swarm
 * do not share. docs/reference/compatibility.md names them for users.
 */

/** The overlay networks with their subnets. Their names lie on both sides of "ingress", because the Engine numbers interfaces by name. */
export const NETWORKS = {
  app: "10.71.1.",
  db: "10.71.2.",
  shop: "10.71.3.",
  web: "10.71.4.",
} as const;
type NetworkName = keyof typeof NETWORKS;

export interface Combination {
  readonly name: string;
  readonly networks: readonly NetworkName[];
  readonly port: "none" | "ingress" | "host";
}

const NETWORK_SETS: readonly (readonly NetworkName[])[] = [
  [],
  ["app"],
  ["shop"],
  ["app", "db"],
  ["shop", "app"],
  ["shop", "web"],
];

export const COMBINATIONS: readonly Combination[] = NETWORK_SETS.flatMap((networks) =>
  (["none", "ingress", "host"] as const).map((port) => ({
    name: ["port", port, ...networks].join("-"),
    networks,
    port,
  })),
);

/** Takes the service's name and its networks. Each line of the output begins with its topic. */
export const INSIDE_VIEW = `
  service=$1; shift
  show() { sed "s|^|$1: |"; }
  ip -o -4 address | awk '$2 != "lo" { print $2, $4 }' | show interface
  for link in $(ls /sys/class/net); do echo "$link $(cat /sys/class/net/$link/mtu)"; done | show mtu
  ip route | show route; ip rule | show rule
  grep -v ip6 /etc/hosts | show hosts; grep -v '^#' /etc/resolv.conf | grep . | show resolver
  for network; do
    for name in $service tasks.$service $service.$network tasks.$service.$network $(hostname); do
      echo "$name $(nslookup -type=a $name. | awk '/^Address: / { print $2 }')"
    done
  done | show name
  for address in $(ip -o -4 address | grep -o '10\\.71\\.[0-9.]*/' | tr -d /); do
    echo "$address $(nslookup $address | awk '/name =/ { print $NF }' | cut -d. -f1,2,4)"
  done | show reverse
  env | show variable; awk '{ print $5, $6 }' /proc/self/mountinfo | show mount
  show limit </proc/self/limits; sysctl net.core net.ipv4 2>/dev/null | grep -Ev '\\.(conf|neigh)\\.|_key' | show sysctl`;

/** The Engine's bridges, and each side's ingress network. */
const OTHER_SUBNETS = {
  bridge: /172\.1\d\.\d+\.\d+/,
  ingress: /10\.(?:255\.\d+|0\.0)\.\d+/,
};

/**
 * Makes an output comparable. The task's own addresses become the names of their networks, such as `<app>`, and other
 * addresses there `<in app>`. Interfaces keep their names only in the topic `interface`.
 */
export function viewOf(output: string, containerID: string): readonly string[] {
  const interfaces = [...output.matchAll(/^interface: (\S+) ([\d.]+)/gm)];
  const own = new Set(interfaces.map(([, , address]) => address));
  const named = (text: string) =>
    text.replaceAll(/\b\d+\.\d+\.\d+\.\d+\b/g, (address) => {
      const network = networkOf(address);
      return network === undefined ? address : `<${own.has(address) ? "" : "in "}${network}>`;
    });
  const links = new Map(interfaces.map(([, link, address = ""]) => [link, networkOf(address)]));
  const lines = named(output.replaceAll(containerID.slice(0, 12), "ID"))
    .split("\n")
    .map((line) =>
      line.startsWith("interface")
        ? line
        : line.replaceAll(/\b(?:eth|ethmesh)\d\b/g, (link) => links.get(link) ?? link),
    );
  return [...new Set(lines.map((line) => line.replaceAll(/\s+/g, " ").trim()))];
}

function networkOf(address: string): string | undefined {
  const own = Object.entries(NETWORKS).find(([, prefix]) => address.startsWith(prefix));
  return (own ?? Object.entries(OTHER_SUBNETS).find(([, pattern]) => pattern.test(address)))?.[0];
}

interface Difference {
  readonly reason: string;
  readonly appliesTo: (combination: Combination) => boolean;
  /** Matches the lines that only one side has, after "Weft " or "Swarm ". */
  readonly lines: RegExp;
}

const hasPort = ({ port }: Combination) => port !== "none";

export const DIFFERENCES: readonly Difference[] = [
  {
    reason: "One interface has the ports and the default route, so answers reach any client.",
    appliesTo: hasPort,
    lines: /^(Swarm (interface|mtu|route): .*(bridge|ingress)|Weft (mtu|route): .*ingress)/,
  },
  {
    reason: "That interface is eth0 if Swarm gives this name to no overlay network.",
    appliesTo: ({ port, networks }) =>
      port === "ingress"
        ? networks.every((name) => name > "ingress")
        : port === "host" && networks.length === 0,
    lines: /^Weft interface: eth0 <ingress>\/32$/,
  },
  {
    reason:
      "Otherwise it is ethmesh0, because the Engine numbers the default route's interface first.",
    appliesTo: hasPort,
    lines: /^Weft interface: ethmesh0 <ingress>\/32$/,
  },
  {
    reason: "ethmesh0 takes no number, so a network after the ingress network has a lower one.",
    appliesTo: ({ name }) => name === "port-ingress-shop-app",
    lines: /^(Swarm interface: eth2|Weft interface: eth1) <shop>\/24$/,
  },
  {
    reason: "Answers leave by the network that their client has used.",
    appliesTo: (combination) => hasPort(combination) && combination.networks.length > 0,
    lines: /^Weft rule: .* lookup \d+$/,
  },
  {
    reason: "Without an overlay network, a task's own name has its ingress address.",
    appliesTo: (combination) => hasPort(combination) && combination.networks.length === 0,
    lines: /^(Weft hosts: <ingress>|Swarm hosts: <bridge>) ID$/,
  },
  {
    reason: "Outside the default bridge, the Engine's resolver forwards to the host's servers.",
    appliesTo: ({ name }) => name === "port-host",
    lines: /^(Weft|Swarm) resolver: /,
  },
];

/** The lines that only one side has. */
export function differingLines(weft: readonly string[], swarm: readonly string[]): string[] {
  const only = (side: string, own: readonly string[], other: readonly string[]) =>
    own.filter((line) => !other.includes(line)).map((line) => `${side} ${line}`);
  return [...only("Weft", weft, swarm), ...only("Swarm", swarm, weft)];
}
