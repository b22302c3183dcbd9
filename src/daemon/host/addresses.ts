/**
 * Resolves the addresses at which a node listens and is reached. A user names an address or an interface, with or
 * without a port. Otherwise the only candidate is used. Pure. The errors have the texts of Docker's daemon (moby:
 * daemon/cluster/listen_addr.go).
 */

import { isIP, isIPv6 } from "node:net";
import { InvalidParameterError } from "../../base/errors.ts";
import { withPort } from "../../base/net/host-port.ts";
import { isWithin } from "../../base/net/ip-address.ts";
import { type InterfaceAddress, type Interfaces } from "../../node/keeper/own-interfaces.ts";
import { reachableAddress } from "../../shared/cluster/networks/cidr6.ts";
import type { SavedState } from "../life/saved-state.ts";

export const DEFAULT_MANAGER_PORT = 2377;

export interface HostAndPort {
  readonly host: string;
  readonly port: number;
}

/** Splits "address", "address:port" or "interface:port"; an IPv6 address with a port stands in brackets. */
export function parseHostPort(text: string, defaultPort: number): HostAndPort {
  if (isIPv6(text)) return { host: text, port: defaultPort };
  const match = /^(?:\[(?<ipv6>[^\]]*)\]|(?<host>[^:]*))(?::(?<port>\d+))?$/.exec(text);
  const { ipv6, host = "", port } = match?.groups ?? {};
  const isBad = match === null || (ipv6 !== undefined && !isIPv6(ipv6));
  if (isBad || (port !== undefined && (Number(port) < 1 || Number(port) > 65_535)))
    throw new InvalidParameterError(`invalid address "${text}": expected ADDRESS[:PORT]`);
  return { host: ipv6 ?? host, port: port === undefined ? defaultPort : Number(port) };
}

/** Adds the default port to a manager's address if it has none. */
export function withDefaultPort(addr: string): string {
  const { host, port } = parseHostPort(addr, DEFAULT_MANAGER_PORT);
  return withPort(host, port);
}

/** The listen address that means every address. */
const ANY_ADDRESS = "0.0.0.0";
/** Includes IPv4, except on hosts with bindv6only. */
const ANY_ADDRESS6 = "::";

export function isAny(host: string): boolean {
  return host === ANY_ADDRESS || host === ANY_ADDRESS6;
}

/** `address:port` to listen on for a request's ListenAddr: an address, an interface's, or every one. */
export function resolveListenAddr(listenAddr: string, interfaces: Interfaces): string {
  const { host, port } = parseHostPort(listenAddr, DEFAULT_MANAGER_PORT);
  if (host === "" || isAny(host)) return withPort(host || ANY_ADDRESS, port);
  if (isIP(host) === 0 && infosOf(host, interfaces) === undefined)
    throw new InvalidParameterError(
      "listen address must be an IP address or network interface (with optional port number)",
    );
  return withPort(resolveAddress(host, interfaces), port);
}

/** Where a manager listens, and where its own agent connects. With an advertised IPv6 address, :: replaces 0.0.0.0. */
export function listenFieldsOf(
  advertiseAddr: string,
  wanted: string,
): Pick<SavedState, "listenAddr" | "managers"> {
  const { host, port } = parseHostPort(wanted, DEFAULT_MANAGER_PORT);
  const isReachedByIPv6 = isIPv6(parseHostPort(advertiseAddr, DEFAULT_MANAGER_PORT).host);
  const listenAddr =
    isReachedByIPv6 && host === ANY_ADDRESS ? withPort(ANY_ADDRESS6, port) : wanted;
  return { managers: [ownManagerAddr(listenAddr)], listenAddr };
}

/**
 * The listen address of a manager that starts again. If the host has lost that address, the manager listens on all
 * addresses. Otherwise it could not start, and users could not give it another address.
 */
export function listenAddrNow(listenAddr: string, interfaces: Interfaces): string {
  const { host, port } = parseHostPort(listenAddr, DEFAULT_MANAGER_PORT);
  if (isAny(host) || isOwn(host, interfaces)) return listenAddr;
  return withPort(isIPv6(host) ? ANY_ADDRESS6 : ANY_ADDRESS, port);
}

/** The address at which a manager's own agent connects to it: its port, over loopback if it listens there. */
export function ownManagerAddr(listenAddr: string): string {
  const { host, port } = parseHostPort(listenAddr, DEFAULT_MANAGER_PORT);
  if (host === ANY_ADDRESS6) return withPort("::1", port);
  return host === ANY_ADDRESS ? `127.0.0.1:${port}` : listenAddr;
}

/**
 * `address:port` to advertise for a request's AdvertiseAddr. `isHardware` returns whether the interface with this name
 * is hardware.
 */
export function resolveAdvertiseAddr(
  advertiseAddr: string,
  listenAddr: string,
  interfaces: Interfaces,
  isHardware: (name: string) => boolean = () => false,
): string {
  const listen = parseHostPort(listenAddr, DEFAULT_MANAGER_PORT);
  if (advertiseAddr !== "") {
    const { host, port } = parseHostPort(advertiseAddr, listen.port);
    return withPort(resolveAddress(host, interfaces), port);
  }
  if (listen.host !== "" && !isAny(listen.host))
    return withPort(resolveAddress(listen.host, interfaces), listen.port);
  return withPort(onlyAddress(likelyUplinks(interfaces, isHardware)), listen.port);
}

/**
 * Resolves an address or the name of an interface. An address is returned in the kernel's spelling. For an interface,
 * its IPv4 address has priority over its IPv6 address.
 */
export function resolveAddress(host: string, interfaces: Interfaces): string {
  const address = reachableAddress(host);
  if (isAny(host) || (address === undefined && isIP(host) !== 0))
    throw new InvalidParameterError(
      "advertise address must be a non-zero IP address or network interface (with optional port number)",
    );
  if (address !== undefined) return address;
  const infos = infosOf(host, interfaces);
  if (infos === undefined)
    throw new InvalidParameterError(
      "advertise address must be a non-zero IP address or network interface (with optional port number)",
    );
  return onlyOf(host, "IPv4", infos) ?? onlyOf(host, "IPv6", infos) ?? refuseAddressless(host);
}

function refuseAddressless(name: string): never {
  throw new InvalidParameterError(`interface ${name} has no usable IPv4 or IPv6 address`);
}

/** The interface's only address of this family. Undefined if it has none. */
function onlyOf(
  name: string,
  family: "IPv4" | "IPv6",
  infos: readonly InterfaceAddress[],
): string | undefined {
  const [first, second] = addressesOf(family, infos);
  if (second !== undefined)
    throw new InvalidParameterError(
      `interface ${name} has more than one ${family} address (${first} and ${second})`,
    );
  return first;
}

/**
 * The address of this node's tunnels for a request's DataPathAddr, which names an address or an interface. Undefined if
 * the request has none. The tunnels then use the node's main address. A router may translate the address to this host.
 */
export function resolveDataPathAddr(
  dataPathAddr: string,
  interfaces: Interfaces,
): string | undefined {
  if (dataPathAddr === "") return undefined;
  const isAddress = isIP(dataPathAddr) !== 0;
  const isValidHost = isAddress
    ? !isAny(dataPathAddr) && reachableAddress(dataPathAddr) !== undefined
    : infosOf(dataPathAddr, interfaces) !== undefined;
  if (!isValidHost)
    throw new InvalidParameterError(
      "data path address must be a non-zero IP address or network interface (without a port number)",
    );
  return resolveAddress(dataPathAddr, interfaces);
}

/**
 * The present address of tunnels that had this address. Undefined if the host has lost it. The tunnels then use the
 * node's main address.
 */
export function dataPathAddrNow(
  { dataPathAddr, dataPathInterface }: Pick<SavedState, "dataPathAddr" | "dataPathInterface">,
  interfaces: Interfaces,
): string | undefined {
  if (dataPathAddr === undefined || dataPathInterface === undefined) return dataPathAddr;
  return isOwn(dataPathAddr, interfaces) ? dataPathAddr : undefined;
}

/** Whether this host has the address now. */
function isOwn(address: string, interfaces: Interfaces): boolean {
  return interfaceOf(address, interfaces) !== undefined;
}

/** The interface that has this address. Undefined for an address that is translated to this host. */
export function interfaceOf(address: string, interfaces: Interfaces): string | undefined {
  const hasIt = ([, infos = []]: [string, Interfaces[string]]) =>
    infos.some((info) => reachableAddress(info.address) === address);
  return Object.entries(interfaces).find(hasIt)?.[0];
}

/**
 * The present address of a node that had this address on this interface: the same, or the one that replaced it.
 * `passing` has the deprecated and temporary addresses. The node leaves such an address while it still works. Otherwise
 * another node whose address changes at the same time could not find it.
 */
export function addressNow(
  address: string,
  name: string | undefined,
  interfaces: Interfaces,
  passing: ReadonlySet<string> = new Set(),
): string {
  const isThere = isOwn(address, interfaces);
  if (name === undefined || (isThere && !passing.has(address))) return address;
  const infos = infosOf(name, interfaces) ?? [];
  const found = addressesOf(isIPv6(address) ? "IPv6" : "IPv4", infos).filter(
    (one) => !passing.has(one),
  );
  const alike = found.filter((one) => isUniqueLocal(one) === isUniqueLocal(address));
  const [first = address, second] = isThere || alike.length > 0 ? alike : found;
  return second === undefined ? first : address;
}

/** Unique local addresses (RFC 4193). Most hosts have a global one too. */
function isUniqueLocal(address: string): boolean {
  return isIPv6(address) && isWithin(address, "fc00::/7");
}

/** The addresses of the interface with this name. Inherited properties of the object are no interfaces. */
function infosOf(name: string, interfaces: Interfaces): readonly InterfaceAddress[] | undefined {
  return Object.hasOwn(interfaces, name) ? interfaces[name] : undefined;
}

/**
 * The interfaces whose addresses are candidates. As in Docker, only hardware counts, and not a VPN or a bridge of
 * virtual machines beside it. If no hardware has an address, all interfaces count, because the host's address may be on
 * a bridge or a bond.
 */
function likelyUplinks(interfaces: Interfaces, isHardware: (name: string) => boolean): Interfaces {
  const hardware = Object.entries(interfaces).filter(([name]) => isHardware(name));
  const infos = hardware.flatMap(([, found = []]) => found);
  const isAddressed = (["IPv4", "IPv6"] as const).some(
    (family) => addressesOf(family, infos).length > 0,
  );
  return isAddressed ? Object.fromEntries(hardware) : interfaces;
}

/** The only candidate for the node's address. Docker's CLI adds to both errors which option to specify. */
function onlyAddress(interfaces: Interfaces): string {
  const candidates = (family: "IPv4" | "IPv6") =>
    Object.entries(interfaces)
      .filter(([name]) => !isVirtual(name))
      .flatMap(([name, infos]) =>
        addressesOf(family, infos ?? []).map((address) => ({ name, address })),
      );
  const ipv4 = candidates("IPv4");
  const [first, second] = ipv4.length > 0 ? ipv4 : candidates("IPv6");
  if (first === undefined)
    throw new InvalidParameterError("could not find the system's IP address");
  if (second !== undefined)
    throw new InvalidParameterError(
      "could not choose an IP address to advertise since this system has multiple addresses " +
        (first.name === second.name
          ? `on interface ${first.name} (${first.address} and ${second.address})`
          : `on different interfaces (${first.address} on ${first.name} and ${second.address} on ${second.name})`),
    );
  return first.address;
}

/** Bridges and tunnels of containers. Other hosts do not reach a node through them. */
function isVirtual(name: string): boolean {
  return name === "lo" || /^(docker|br-|veth|weft|wv)/.test(name);
}

/** Addresses that other hosts can reach. Link-local ones are left out. */
export function addressesOf(family: "IPv4" | "IPv6", infos: readonly InterfaceAddress[]): string[] {
  return infos
    .filter((info) => info.family === family && !info.isLoopback)
    .flatMap(({ address }) => reachableAddress(address) ?? []);
}
