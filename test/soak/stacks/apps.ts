/** The services whose labels a seed draws. All run programs/app.ts. */
import type { Random } from "../../../src/base/random.ts";
import { lanAddress } from "../../../src/lab/lan.ts";
import { between, chance, pick } from "../../sim/cluster/world/chance.ts";
import type { Features } from "./features.ts";
import { DOMAIN, ZONES } from "./places.ts";

/** `shop` is in the clients' network, and the others have their own. `trial` is deployed only to be removed. */
export const APP_STACKS = ["shop", "blog", "trial"] as const;
export type AppStack = (typeof APP_STACKS)[number];

/** The properties that a service keeps in every deploy. */
export interface App {
  readonly stack: AppStack;
  /** The name in the stack file. */
  readonly key: string;
  /** The name in the cluster. */
  readonly name: string;
  /** One service has no label at all, as most services of users. Every client must reach it. */
  readonly hasLabels: boolean;
  /** Published and target port, for TCP and UDP. */
  readonly port: number;
  /** Whether other services publish this port too. Each then answers only at its own floating address. */
  readonly isSharing: boolean;
  /** By node, the client's port to which the service's tasks there send first. */
  readonly peerPorts: Readonly<Record<string, number>>;
  /** The address that it has while it has the label. */
  readonly floating: string;
  readonly host: string | undefined;
  readonly replicas: number;
  /** The kind of its certificate's key. */
  readonly keyType: "ec" | "rsa";
  /** Whether its certificate also covers the other services' names. */
  readonly isWildcard: boolean;
}

/** Each service has its chance to share a port. */
const SERVICES = [
  ["shop", "web", 0],
  ["shop", "api", 1],
  ["blog", "web", 0],
  ["blog", "api", 1],
  ["trial", "web", 0.5],
  ["shop", "plain", 0],
] as const;
const SHARED_PORT = 8200;
const FIRST_PORT = 8100;
const FIRST_FLOATING = 50;
/** Below the client's range of ephemeral ports. */
const FIRST_PEER_PORT = 20_000;

export function drawApps(random: Random, { sharesPorts }: Features): readonly App[] {
  return SERVICES.map(([stack, key, sharing], index) => {
    const isSharing = chance(random, sharing) && sharesPorts;
    const hasLabels = key !== "plain";
    return {
      stack,
      key,
      name: `${stack}_${key}`,
      port: isSharing ? SHARED_PORT : FIRST_PORT + index,
      hasLabels,
      isSharing,
      peerPorts: peerPortsOf(index),
      floating: lanAddress(FIRST_FLOATING + index).ipv4,
      host: hasLabels && chance(random, 0.7) ? `${stack}-${key}.${DOMAIN}` : undefined,
      replicas: between(random, 1, 2),
      keyType: pick(random, ["ec", "rsa"]),
      isWildcard: chance(random, 0.3),
    };
  });
}

function peerPortsOf(serviceIndex: number): Readonly<Record<string, number>> {
  const nodes = Object.keys(ZONES);
  const first = FIRST_PEER_PORT + serviceIndex * nodes.length;
  return Object.fromEntries(nodes.map((node, index) => [node, first + index]));
}

/** The secret with the service's certificate, in its stack. */
export function secretOf({ key }: App): string {
  return `${key}-certificate`;
}
