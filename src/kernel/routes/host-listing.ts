/**
 * Lists a host's network state with `ip` and `bridge`, in as few processes as possible, because starting them costs
 * most.
 */

import { defined } from "../../base/data/defined.ts";
import type { Route } from "../../node/datapath/desired/network-state.ts";
import { kernelHasIPv6 } from "../../node/datapath/host/ipv6-host.ts";
import { ROUTE_PROTOCOL } from "../../shared/mesh/kernel-names.ts";
import type { RunTool } from "../system/run.ts";
import { type JsonObject, numberOf, objectsOf, stringOf } from "../system/tool-json.ts";
import { listing } from "./listing.ts";

export interface HostListing {
  /** All links, each with its addresses. */
  readonly links: readonly JsonObject[];
  /** Weft's routes, a list for each address family or for both. */
  readonly routes: readonly (readonly Route[])[];
  /** All routing rules, IPv4 and IPv6. */
  readonly rules: readonly JsonObject[];
  /** Permanent neighbour entries, IPv4 and IPv6. */
  readonly neighbours: readonly JsonObject[];
  /** All forwarding entries. */
  readonly fdb: readonly JsonObject[];
}

/** Lists the host of this process. */
export type ListHost = () => Promise<HostListing>;

/** Without a family, all of them list both families, except `rule`. */
const LISTINGS = [
  "address show",
  `route show table all proto ${ROUTE_PROTOCOL}`,
  "rule show",
  "neighbour show nud permanent",
];

export async function listHost(run: RunTool): Promise<HostListing> {
  const [listed, rules6, fdb] = await Promise.all([
    listing(run, "ip", ["-details", "-json", "-batch", "-"], `${LISTINGS.join("\n")}\n`),
    kernelHasIPv6() ? listing(run, "ip", ["-6", "-json", "rule", "show"]) : [],
    listing(run, "bridge", ["-json", "fdb", "show"]),
  ]);
  // The fields of an object show which listing it belongs to.
  const isLink = (object: JsonObject) => object["ifindex"] !== undefined;
  const isRule = (object: JsonObject) => object["priority"] !== undefined;
  const isNeighbour = (object: JsonObject) => Array.isArray(object["state"]);
  return {
    links: listed.filter(isLink),
    rules: [...listed.filter(isRule), ...rules6],
    neighbours: listed.filter(isNeighbour),
    routes: [
      listed.filter((one) => !isLink(one) && !isRule(one) && !isNeighbour(one)).map(decodeRoute),
    ],
    fdb,
  };
}

function decodeRoute(route: JsonObject): Route {
  const via = stringOf(route, "gateway");
  const destination = stringOf(route, "dst") ?? "";
  const isDefault6 = destination === "default" && via?.includes(":") === true;
  const table = stringOf(route, "table") ?? "main";
  const device = stringOf(route, "dev") ?? "";
  const to = { table, destination: isDefault6 ? "::/0" : destination, device };
  const [metrics = {}] = objectsOf(route["metrics"] ?? [], "a route's metrics");
  return { ...to, ...defined({ via, mtu: numberOf(metrics, "mtu") }) };
}
