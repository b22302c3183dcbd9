/** The manager behind the API, once its store can be read. Only the leader's components can answer most calls. */

import { rotateJoinToken } from "../../manager/ca/cluster-ca.ts";
import { SECRET_PROVIDER } from "../../manager/dispatcher/secrets/secret-provider.ts";
import type { Store } from "../../manager/store/store.ts";
import type { StoreKeys } from "../../manager/store/store-keys.ts";
import { readHostRoutes } from "../../node/agent/host/host-routes.ts";
import { NotLeaderError } from "../../shared/cluster/not-leader.ts";
import type { Plugins } from "../../shared/plugins/plugins.ts";
import type { ManagerBackend } from "../api/request/backend.ts";
import type { LeaderRole } from "./leader-role.ts";

export interface ManagerBackendInit {
  readonly store: Store;
  readonly keys: StoreKeys;
  readonly mayWrite: () => boolean;
  /** The leader's components. Undefined while this manager does not lead. */
  readonly leader: () => LeaderRole | undefined;
  /** Docker's plugins of this host. */
  readonly plugins: Plugins;
}

export function managerBackend(init: ManagerBackendInit): ManagerBackend {
  const { store, keys, plugins } = init;
  const leading = () => {
    const leader = init.leader();
    if (leader === undefined) throw new NotLeaderError();
    return leader;
  };
  return {
    store,
    get mayWrite() {
      return init.mayWrite();
    },
    requireLeadership: () => void leading(),
    leadership: () => leading().signal,
    rotateJoinToken: (role) => rotateJoinToken(store, role),
    applyAutolock: async (rotatesKey) => await leading().lock.apply(rotatesKey),
    get unlockKey() {
      leading();
      return keys.shared.unlockKey;
    },
    changeRoot: async (asked, write) => await leading().rootRotator.change(asked, write),
    logs: (subscription, signal) => leading().dispatcher.logs(subscription, signal),
    oneOffs: () => leading().oneOffs,
    snapshots: () => leading().snapshots,
    notifier: () => leading().notifier,
    checkSecretDriver: async (name) => void (await plugins.find(name, SECRET_PROVIDER)),
    hostRoutes: readHostRoutes,
    surveyMesh: async (what) => await leading().dispatcher.surveyMesh(what),
    surveyUsage: async () => await leading().dispatcher.surveyUsage(),
    awaitRoutes: async (serviceIDs) => await leading().dispatcher.awaitRoutes(serviceIDs),
    nodeVolumes: () => leading().dispatcher.volumes,
    get relays() {
      return init.leader()?.dispatcher.relays;
    },
    traceOn: async (nodeID, packet) => await leading().dispatcher.traceOn(nodeID, packet),
    rotateGossipKey: async () => await leading().gossipKeys.rotate(),
    rotateTunnelKeys: async () => await leading().tunnelKeys.rotate(),
  };
}
