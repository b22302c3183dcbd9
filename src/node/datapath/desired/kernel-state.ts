/** Weft's part of the kernel's state as data. The desired and the actual state have the same form. */

import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import type { MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import type { NetworkState } from "./network-state.ts";
import { EMPTY_NETWORK } from "./network-state.ts";

export type KernelEndpointState = MeshEndpoint["state"] | "silent";

export interface KernelState {
  readonly ruleset: Ruleset;
  readonly network: NetworkState;
  /** Addresses of all endpoints with or without new connections, IPv4 and IPv6. Conntrack may have flows to them. */
  readonly endpoints: ReadonlyMap<string, KernelEndpointState>;
}

export const EMPTY_STATE: KernelState = {
  ruleset: new Map(),
  network: EMPTY_NETWORK,
  endpoints: new Map(),
};

/** Elements of a set in the mesh's main table. */
export function elementsOf({ ruleset }: KernelState, set: string): ReadonlyMap<string, string> {
  return ruleset.get(TABLE)?.sets.get(set)?.elements ?? new Map();
}
