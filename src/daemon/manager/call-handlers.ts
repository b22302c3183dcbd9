/** Answers the calls of other managers. Only the leader can: a manager that does not lead passes them on. */
import type { Clock } from "../../base/clock.ts";
import { ConflictError, UnavailableError } from "../../base/errors.ts";
import type { ReplicatedStore } from "../../manager/etcd/replicated-store.ts";
import { managersOf } from "../../manager/etcd/store-backend-file.ts";
import type { Store } from "../../manager/store/store.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { NotLeaderError } from "../../shared/cluster/not-leader.ts";
import {
  type CallHandlers,
  type CallName,
  callManager,
  type ManagerCalls,
} from "./manager-calls.ts";
import { addManager, requireManagerRole } from "./manager-changes.ts";
import type { ManagerStore } from "./manager-store.ts";
import { follows } from "./participation.ts";

export interface CallHandlersInit {
  readonly certificates: NodeCertificates;
  readonly store: ManagerStore;
  readonly clock: Clock;
  /** Undefined on a manager that does not lead. */
  readonly writable: () => Store | undefined;
  /** Prepares the store of the only manager for a second one. */
  readonly grow: () => Promise<ReplicatedStore>;
}

export function callHandlers(init: CallHandlersInit): CallHandlers {
  const callLeader = async <K extends CallName>(name: K, request: ManagerCalls[K]["request"]) => {
    const { leader } = init.store;
    if (leader === undefined) throw new NotLeaderError();
    return await callManager(leader, init.certificates, name, request);
  };
  return {
    admit: async (request) => {
      const store = init.writable();
      if (store === undefined) return await callLeader("admit", request);
      requireManagerRole(store.view(), request.nodeID);
      const replicated = await init.grow();
      await store.update((tx) => addManager(tx, request));
      const members = await replicated.membership.admit(request.nodeID);
      return { members, managers: managersOf(store.view()), keys: init.store.keys.shared };
    },
    digest: async ({ revision }) => {
      const { replicated } = init.store;
      if (replicated === undefined) throw new UnavailableError("this is the only manager");
      return await replicated.digest(revision);
    },
    generation: async () => {
      const { lineage } = init.store;
      if (lineage === undefined) throw new UnavailableError("the store is not open");
      return lineage;
    },
    follows: async () => ({ follows: await follows(init.store, init.clock) }),
    lead: async () => {
      await init.store.replicated?.takeOver();
      return {};
    },
    keys: async (keys) => {
      init.store.keys.accept(keys);
      return init.store.keys.shared;
    },
    ready: async () => {
      if ((await init.store.replicated?.isReady()) === true) return {};
      throw new UnavailableError("this manager's etcd does not answer yet");
    },
    release: async (request) => {
      const store = init.writable();
      if (store === undefined) return await callLeader("release", request);
      await store.update((tx) => {
        const node = tx.get("node", request.nodeID);
        if (node === undefined || request.isDemoted === true) return;
        tx.put("node", { ...node, spec: { ...node.spec, role: "worker" } });
      });
      const isPromoted = () => store.view().get("node", request.nodeID)?.spec.role === "manager";
      // Until then its vote may be needed for its own removal.
      await init.store.replicated?.membership.removed(request.nodeID, isPromoted);
      if (isPromoted()) throw new ConflictError(`node ${request.nodeID} is a manager again`);
      return {};
    },
  };
}
