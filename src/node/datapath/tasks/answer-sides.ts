/** Finds the addresses of a task whose answers need routes of their own. Pure. */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Family } from "../../../kernel/nft/family.ts";
import type { Route } from "../../../kernel/routes/network-objects.ts";
import { TASK_GATEWAY, TASK_GATEWAY6 } from "../../../shared/mesh/kernel-names.ts";

export interface AnsweringTask {
  /** Its addresses in the mesh, at most one of each family. */
  readonly addresses: readonly string[];
  /** Whether it publishes a UDP port. */
  readonly hasUDP: boolean;
  /** The gateway of each of its addresses that has one. */
  readonly gateways: Readonly<Record<string, string>>;
  /** Whether it has NET_ADMIN. Its routes may then change at any time, as when it starts a VPN. */
  readonly mayReroute: boolean;
}

/** An address of the task whose answers the main table would send to another link. */
export interface Side {
  /** 0 for the mesh. It is added to the routing table's number and to the mark. */
  readonly number: number;
  readonly address: string;
  readonly device: string;
  readonly routes: readonly Omit<Route, "table">[];
  /** Matches the requests of the clients that need these routes. */
  readonly clients: string;
}

export function sidesOf(
  { addresses, gateways, mayReroute }: AnsweringTask,
  routes: readonly Route[],
): readonly Side[] {
  const others = Object.entries(gateways).filter(([address]) => !addresses.includes(address));
  const hasDefault = (address: string) =>
    !mayReroute && defaultRouteOf(address, routes)?.device === linkOf(address, routes);
  const ofMesh = addresses.flatMap((address) => {
    const exit = { number: 0, address, via: isOfIPv6(address) ? TASK_GATEWAY6 : TASK_GATEWAY };
    if (mayReroute) return forAllClients(exit, routes);
    // The Engine gives the default route to the first network by name.
    const isSecond = others.some(
      ([other]) => familyOf(other) === familyOf(address) && hasDefault(other),
    );
    return isSecond ? forDistantClients(exit, routes) : forClientsInOtherNetworks(exit, routes);
  });
  const ofOthers = others.flatMap(([address, via], at) =>
    hasDefault(address) ? [] : forDistantClients({ number: at + 1, address, via }, routes),
  );
  return [...ofMesh, ...ofOthers];
}

/** An address of the task with its gateway. */
interface Exit extends Pick<Side, "number" | "address"> {
  readonly via: string;
}

/** Empty if the container lacks the address. */
function forAllClients({ number, address, via }: Exit, all: readonly Route[]): Side[] {
  const device = linkOf(address, all);
  if (device === undefined) return [];
  const routes = [{ destination: defaultOf(address), device, via }];
  return [{ number, address, device, routes, clients: "" }];
}

/** For the link with the default route. Empty if the container lacks the address, or has no other network of its family. */
function forClientsInOtherNetworks({ number, address, via }: Exit, all: readonly Route[]): Side[] {
  const device = linkOf(address, all);
  const networks = networksOf(
    address,
    all.filter((route) => route.device !== device),
  );
  if (device === undefined || networks.length === 0) return [];
  const routes = networks.map((destination) => ({ destination, device, via }));
  return [
    {
      number,
      address,
      device,
      routes,
      clients: `${familyOf(address)} saddr { ${networks.join(", ")} }`,
    },
  ];
}

/** For a link without the default route. Empty if the container lacks the address. */
function forDistantClients({ number, address, via }: Exit, all: readonly Route[]): Side[] {
  const device = linkOf(address, all);
  if (device === undefined) return [];
  const own = all.filter((route) => route.device === device);
  const near = networksOf(address, own);
  const kept = own.filter(
    ({ table, destination }) => table === "main" && near.includes(destination),
  );
  const routes = [...kept, { destination: defaultOf(address), device, via }];
  const clients = near.map((network) => `${familyOf(address)} saddr != ${network}`).join(" ");
  return [{ number, address, device, routes, clients }];
}

/** The networks of the address' family in the main table. */
function networksOf(address: string, routes: readonly Route[]): readonly string[] {
  const networks = routes
    .filter(({ table }) => table === "main")
    .map(({ destination }) => destination)
    .filter((to) => to.includes("/") && to !== "::/0" && !to.startsWith("fe80:"))
    .filter((network) => isOfIPv6(network) === isOfIPv6(address));
  return [...new Set(networks)];
}

function linkOf(address: string, routes: readonly Route[]): string | undefined {
  return routes.find(({ destination }) => destination === address)?.device;
}

function defaultRouteOf(address: string, routes: readonly Route[]): Route | undefined {
  return routes.find(
    ({ table, destination }) => table === "main" && destination === defaultOf(address),
  );
}

function defaultOf(address: string): string {
  return isOfIPv6(address) ? "::/0" : "default";
}

export function familyOf(address: string): Family {
  return isOfIPv6(address) ? "ip6" : "ip";
}
