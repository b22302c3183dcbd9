/** The other managers of the cluster, and calls to them. */
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { type CallName, callManager, type ManagerCalls } from "./manager-calls.ts";
import type { ManagerStore } from "./manager-store.ts";

export class OtherManagers {
  readonly #certificates: NodeCertificates;
  readonly #store: ManagerStore;

  constructor(certificates: NodeCertificates, store: ManagerStore) {
    this.#certificates = certificates;
    this.#store = store;
  }

  get nodeIDs(): readonly string[] {
    const own = this.#certificates.identity.nodeID;
    return Object.keys(this.#store.managers).filter((nodeID) => nodeID !== own);
  }

  /** `address:port` of each. */
  get addresses(): readonly string[] {
    return this.nodeIDs.map((nodeID) => this.addressOf(nodeID));
  }

  /** Empty for a node that is no manager. */
  addressOf(nodeID: string): string {
    return this.#store.managers[nodeID] ?? "";
  }

  /** The managers that send no data to this manager's etcd. */
  get lost(): readonly string[] {
    const { replicated } = this.#store;
    return this.nodeIDs.filter((nodeID) => replicated?.isReachable(nodeID) === false);
  }

  async call<K extends CallName>(
    nodeID: string,
    name: K,
    request: ManagerCalls[K]["request"],
  ): Promise<ManagerCalls[K]["answer"]> {
    const at = { nodeID, addr: this.addressOf(nodeID) };
    return await callManager(at, this.#certificates, name, request);
  }

  /** Gets the store's current keys. They changed while this manager was away. */
  async fetchKeys(): Promise<void> {
    const { keys } = this.#store;
    for (const nodeID of this.nodeIDs) {
      const asked = this.call(nodeID, "keys", keys.shared);
      await asked.then((answer) => keys.accept(answer)).catch(() => {});
    }
  }
}
