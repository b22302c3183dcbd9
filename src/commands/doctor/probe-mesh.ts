/** Reads the mesh from this host's kernel, and pings the other nodes on the underlay and through the tunnel. */

import { defined } from "../../base/data/defined.ts";
import { isWithin } from "../../base/net/ip-address.ts";
import { decodeTable } from "../../kernel/nft/decode.ts";
import type { Nft } from "../../kernel/nft/nft.ts";
import { pingLoss } from "../../kernel/system/ping-loss.ts";
import type { RunTool } from "../../kernel/system/run.ts";
import {
  decodeNetwork,
  hostNetwork,
  type LinkState,
  sendersWithChangedPort,
  sourceTowards,
  UplinkMTU,
} from "../../node/datapath/index.ts";
import { LINK, TABLE, TABLE_LISTING, TABLE_NAME } from "../../shared/mesh/kernel-names.ts";
import { macOf } from "../../shared/mesh/overlay-links.ts";
import type { MeshFacts, PeerFacts } from "./facts.ts";
import { probeEach } from "./ping.ts";

/** Undefined on a host without a mesh. */
export async function probeMesh(
  nft: Nft,
  run: RunTool,
  canPing: boolean,
): Promise<MeshFacts | undefined> {
  const host = decodeNetwork(await hostNetwork.list());
  const { state, owners } = host;
  const link = state.links.get(LINK);
  if (link === undefined) return undefined;
  // An encrypted tunnel has the address that peers know, also behind NAT.
  const local = (link.encrypted && (await sourceTowards(link.local))) ?? link.local;
  const peers = peersOf(state);
  const destinations = peers.map(({ underlay }) => underlay);
  const uplinkMTU = new UplinkMTU().measure({ source: local, destinations, port: link.port }, host);
  const sizes = { tunnel: link.mtu, uplink: uplinkMTU ?? link.mtu };
  return {
    subnets: [...new Set(Array.from(state.rules.values(), ({ from }) => from))],
    local,
    addresses: [...owners.keys()],
    tunnelMTU: link.mtu,
    tunnelPort: link.port,
    uplinkMTU,
    tunnelUp: link.up,
    isEncrypted: link.encrypted === true,
    changedPortSenders: await sendersWithChangedPort(nft),
    hasTable: await hasTable(nft),
    placeless: await portsWithoutAddress(nft, [...owners.keys()]),
    peers: canPing ? await probeEach(peers, (peer) => probePeer(run, peer, sizes)) : [],
  };
}

async function hasTable(nft: Nft): Promise<boolean> {
  const listing = JSON.stringify(await nft.list(TABLE_LISTING));
  return listing.includes(`"family":"inet","table":"${TABLE_NAME}"`);
}

/** Compares the host's addresses with the networks that the kernel's sets allow for each port. */
async function portsWithoutAddress(nft: Nft, addresses: readonly string[]): Promise<string[]> {
  const listing = await nft.list(`table ${TABLE}`);
  if (listing === undefined) return [];
  const { sets } = decodeTable(listing);
  const elements = ["bound_to", "bound_to6"].flatMap((name) => [
    ...(sets.get(name)?.elements.keys() ?? []),
  ]);
  const bound = [...(sets.get("bound")?.elements.keys() ?? [])];
  return bound
    .filter((port) => {
      const networks = elements.flatMap((element) =>
        element.startsWith(`${port} . `) ? [element.slice(`${port} . `.length)] : [],
      );
      return !addresses.some((address) => networks.some((network) => isWithin(address, network)));
    })
    .map((port) => port.split(" . ").reverse().join("/"));
}

interface Peer {
  readonly underlay: string;
  readonly overlay: string;
}

/** Each peer has a route to its overlay address, and a forwarding entry with its underlay address. */
function peersOf(state: LinkState): Peer[] {
  return [...state.routes.values()].flatMap(({ table, destination, device }) => {
    if (table !== "main" || device !== LINK) return [];
    const underlay = state.fdb.get(macOf(destination));
    return underlay === undefined ? [] : [{ underlay, overlay: destination }];
  });
}

async function probePeer(
  run: RunTool,
  { underlay, overlay }: Peer,
  { tunnel, uplink }: { readonly tunnel: number; readonly uplink: number },
): Promise<PeerFacts> {
  const passes = async (address: string, size?: number) =>
    (await pingLoss(run, address, defined({ size }))) < 100;
  const [underlaySmall, underlayFull, lostPercent, full] = await Promise.all([
    passes(underlay),
    passes(underlay, uplink),
    pingLoss(run, overlay),
    passes(overlay, tunnel),
  ]);
  const small = lostPercent < 100;
  return { underlay, overlay, underlaySmall, underlayFull, small, full, lostPercent };
}
