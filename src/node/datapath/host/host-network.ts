/** Lists and changes the links, addresses, routes, rules and neighbours of this host. */
import { changeNetwork, removeFromNetwork } from "../../../kernel/routes/change-network.ts";
import { listNetwork } from "../../../kernel/routes/list-network.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import type { NetworkListing } from "../../../kernel/routes/network-objects.ts";
import { ROUTE_PROTOCOL } from "../../../shared/mesh/kernel-names.ts";
import { ensureKeyNamespace } from "./key-namespace.ts";

export interface HostNetwork {
  /** The listing has no routes of other programs. */
  list(): Promise<NetworkListing>;
  /** Throws at the first change that the kernel refuses. */
  change(changes: readonly NetworkChange[]): Promise<void>;
  /** Deletes objects. Missing ones are ignored. */
  remove(changes: readonly NetworkChange[]): Promise<void>;
}

export const hostNetwork: HostNetwork = {
  list: () => listNetwork(ROUTE_PROTOCOL),
  async change(changes) {
    if (changes.some((change) => "underlay" in change)) await ensureKeyNamespace();
    await changeNetwork(changes);
  },
  remove: (changes) => removeFromNetwork(changes),
};
