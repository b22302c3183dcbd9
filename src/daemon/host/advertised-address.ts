/** This node's addresses, by its host's present interfaces. */

import { defined } from "../../base/data/defined.ts";
import { withPort } from "../../base/net/host-port.ts";
import type { NodeNAT } from "../../node/datapath/index.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import type { SavedState } from "../life/saved-state.ts";
import {
  DEFAULT_MANAGER_PORT,
  interfaceOf,
  isAny,
  parseHostPort,
  resolveAddress,
} from "./addresses.ts";

/**
 * The address fields of a node's state. The tunnels' address is left out if it equals the node's main address, so that
 * it follows changes of that address.
 */
export function addressFieldsOf(
  advertiseAddr: string,
  dataPathAddr: string | undefined,
): Pick<SavedState, "advertiseAddr" | "advertiseInterface" | "dataPathAddr" | "dataPathInterface"> {
  const host = advertisedHostOf(advertiseAddr);
  const interfaces = ownInterfaces();
  const fields = {
    advertiseAddr,
    ...defined({ advertiseInterface: interfaceOf(host, interfaces) }),
  };
  if (dataPathAddr === undefined || dataPathAddr === host) return fields;
  const dataPathInterface = interfaceOf(dataPathAddr, interfaces);
  return { ...fields, dataPathAddr, ...defined({ dataPathInterface }) };
}

/**
 * Undefined if an interface has had the tunnels' address. If that address is missing, the host has lost it, and no router
 * translates it.
 */
export function natOf(state: SavedState): NodeNAT | undefined {
  if (state.dataPathAddr !== undefined)
    return state.dataPathInterface === undefined ? {} : undefined;
  if (state.advertiseInterface !== undefined) return undefined;
  return defined({ localAddress: listenHostOf(state) });
}

/** The address of `--listen-addr`. Undefined for all addresses. */
export function listenHostOf({ listenAddr }: SavedState): string | undefined {
  const host = advertisedHostOf(listenAddr);
  return isAny(host) ? undefined : host;
}

/** The address without its port. Empty if there is none. */
export function advertisedHostOf(advertiseAddr: string): string {
  return parseHostPort(advertiseAddr, DEFAULT_MANAGER_PORT).host;
}

/**
 * The address that a joining node advertises. Empty if the user named none. The manager then uses the address of the
 * connection.
 */
export function joinAddress(advertiseAddr: string): string {
  if (advertiseAddr === "") return "";
  const { host, port } = parseHostPort(advertiseAddr, DEFAULT_MANAGER_PORT);
  return withPort(resolveAddress(host, ownInterfaces()), port);
}

/**
 * The cause and the fix if a change of addresses keeps the node from working. Otherwise empty. `knownAt` is the address
 * that the managers sent last.
 */
export function addressProblem(
  { advertiseAddr, advertiseInterface }: Pick<SavedState, "advertiseAddr" | "advertiseInterface">,
  { hasSession, knownAt }: { readonly hasSession: boolean; readonly knownAt: string | undefined },
  interfaces = ownInterfaces,
): string {
  const host = advertisedHostOf(advertiseAddr);
  const isGone = (address: string) => interfaceOf(address, interfaces()) === undefined;
  if (advertiseInterface !== undefined && isGone(host)) {
    return (
      `This host has lost the node's address ${host}, and no address of ${advertiseInterface} is clearly its successor. ` +
      "Run 'weft reconnect --advertise-addr ADDRESS' here."
    );
  }
  if (hasSession || knownAt === undefined) return "";
  if (host === "" ? !isGone(knownAt) : host === knownAt) return "";
  return (
    `This host's address has changed from ${knownAt}, and the node has not reached a leading manager. ` +
    "If the managers' addresses have changed too, run 'weft reconnect MANAGER' on each host, with the new address of one manager."
  );
}
