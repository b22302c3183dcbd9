/** Nodes, ports and plans for the tests of `weft lb`. */
import {
  type BalancerOptions,
  balancerPlan,
  type NodeAnswer,
  type ServiceAnswer,
} from "../lb-plan.ts";

export const NODES: readonly NodeAnswer[] = [
  { ID: "b", Description: { Hostname: "n2" }, Status: { Addr: "192.168.99.101" } },
  { ID: "a", Description: { Hostname: "n1" }, Status: { Addr: "192.168.99.100" } },
  { ID: "c", Description: { Hostname: "n2" }, Status: { Addr: "192.168.99.102" } },
  { ID: "d", Description: { Hostname: "unknown" }, Status: {} },
];
export const OPTIONS: BalancerOptions = {
  http: false,
  resolvers: ["192.168.99.100:53", "127.0.0.1:9353"],
  zone: "weft",
  slots: 10,
};

export type Port = NonNullable<NonNullable<ServiceAnswer["Endpoint"]>["Ports"]>[number];
export const web: Port = {
  Protocol: "tcp",
  TargetPort: 80,
  PublishedPort: 8080,
  PublishMode: "ingress",
};
export const dns: Port = {
  Protocol: "udp",
  TargetPort: 53,
  PublishedPort: 5353,
  PublishMode: "ingress",
};
export const fixed: Port = {
  Protocol: "tcp",
  TargetPort: 81,
  PublishedPort: 8081,
  PublishMode: "host",
};
export const random: Port = { Protocol: "tcp", TargetPort: 82, PublishMode: "host" };

export function planOf(
  ports: readonly Port[],
  options: Partial<BalancerOptions> = {},
  nodes = NODES,
) {
  const service = { Spec: { Name: "my-web" }, Endpoint: { Ports: ports } };
  return balancerPlan(service, nodes, { ...OPTIONS, ...options });
}

/** Hostnames that a worker can choose for itself. */
export const HOSTNAMES = [
  "x 10.6.6.6:80 check #",
  "büro-pc",
  "bob's-laptop",
  "a\\",
  '"',
  "",
  "-b",
  "x;}{",
];
export const ODD_NODES: readonly NodeAnswer[] = HOSTNAMES.map((Hostname, index) => ({
  ID: `id${index}`,
  Description: { Hostname },
  Status: { Addr: `192.168.99.${index}` },
}));
