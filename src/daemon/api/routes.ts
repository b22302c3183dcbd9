/**
 * The API's paths. `weft`: answered from the cluster's state. `merged`: the local Engine's answer with the cluster's
 * part. All other paths are forwarded to the Engine unchanged. docs/reference/api.md is made from this table.
 */

import { deleteNode, inspectNode, listNodes, postNodeUpdate } from "./cluster/nodes.ts";
import {
  getUnlockKey,
  inspectSwarm,
  postSwarmInit,
  postSwarmJoin,
  postSwarmLeave,
  postSwarmUnlock,
  postSwarmUpdate,
} from "./cluster/swarm.ts";
import { discover } from "./discovery/discovery.ts";
import { connectNetwork, disconnectNetwork, postContainer } from "./networks/attach.ts";
import { inspectContainer, listContainers, renameContainer } from "./networks/containers.ts";
import {
  deleteNetwork,
  inspectNetwork,
  listNetworks,
  postNetwork,
  pruneNetworks,
} from "./networks/networks.ts";
import {
  deletePayload,
  inspectPayload,
  listPayloads,
  postPayload,
  postPayloadSet,
  postPayloadUpdate,
} from "./payloads/payloads.ts";
import type { Prerequisite } from "./request/backend.ts";
import type { ApiRoute, Handler } from "./request/call.ts";
import { attachImage } from "./services/image-pins.ts";
import { furtherLogs, namedLogs, serviceLogs, taskLogs } from "./services/service-logs.ts";
import {
  deleteService,
  inspectService,
  listServices,
  postService,
  postServiceUpdate,
} from "./services/services.ts";
import { inspectTask, listTasks } from "./services/tasks.ts";
import { inspectDistribution } from "./system/distribution.ts";
import { streamEvents } from "./system/events.ts";
import { getInfo, getMembership } from "./system/info.ts";
import { ping } from "./system/ping.ts";
import {
  deleteVolume,
  inspectVolume,
  listVolumes,
  postVolume,
  putVolume,
} from "./volumes/volumes.ts";
import { getNotify, postNotify } from "./weft/alerts/notify.ts";
import { postAcmeDisable, postAcmeEnable, postAcmeRenew, postAcmeRetry } from "./weft/http/acme.ts";
import { getAcme } from "./weft/http/acme-status.ts";
import { postAcmeDNS } from "./weft/http/acme-zones.ts";
import { getHttp, postHttp } from "./weft/http/http-settings.ts";
import { inspectEncryption, postTunnelKeyRotate } from "./weft/mesh/encryption.ts";
import { postEncryptionOff, postEncryptionOn } from "./weft/mesh/encryption-setting.ts";
import { listFloating, postFloatingMove } from "./weft/mesh/floating.ts";
import { inspectGossip, postGossipKeyRotate } from "./weft/mesh/gossip.ts";
import { inspectMesh } from "./weft/mesh/mesh.ts";
import { getBackup } from "./weft/recovery/backup.ts";
import { postReconnect } from "./weft/recovery/reconnect.ts";
import { getMetrics } from "./weft/reports/metrics.ts";
import { getOverview } from "./weft/reports/overview.ts";
import { getStats } from "./weft/reports/stats.ts";
import { getWhy } from "./weft/reports/why.ts";
import { getRun, postRun, postRunEnd, postRunStart } from "./weft/runs/runs.ts";
import { postPromote } from "./weft/services/promote.ts";
import {
  getRebalance,
  getRebalancePlan,
  postRebalance,
  postRebalanceStop,
} from "./weft/services/rebalance.ts";
import { postSnapshotRestore } from "./weft/snapshots/snapshot-restores.ts";
import { postSnapshotsDisable, postSnapshotsEnable } from "./weft/snapshots/snapshot-settings.ts";
import { getSnapshotStatus, listSnapshots, postSnapshot } from "./weft/snapshots/snapshots.ts";
import { attachNewImages, postImages } from "./weft/stacks/image-releases.ts";
import { postMaintenance } from "./weft/stacks/maintenance.ts";
import { getReleaseChanges } from "./weft/stacks/one-release.ts";
import { listReleases } from "./weft/stacks/release-list.ts";
import { getStackAddresses } from "./weft/stacks/stack-addresses.ts";
import { attachImages, postRelease, postStackPlan } from "./weft/stacks/stack-deploys.ts";
import { listKeptImages } from "./weft/stacks/stack-images.ts";
import { postImagePull } from "./weft/stacks/stack-pulls.ts";
import { listStackTasks, listStackVolumes, postStackRemoval } from "./weft/stacks/stack-removal.ts";
import { postRollback, postRollbackPlan } from "./weft/stacks/stack-rollbacks.ts";
import { tracePacket } from "./weft/trace/trace.ts";
import { getVolumePolicy, postVolumePolicy } from "./weft/volumes/policy.ts";
import { getVolumeDeletion, postVolumeDeletion } from "./weft/volumes/volume-deletion.ts";
import {
  deleteVolumeMove,
  inspectVolumeMove,
  listMovableVolumes,
  postVolumeMove,
  postVolumeMovePhase,
} from "./weft/volumes/volume-moves.ts";
import { listLocalVolumes, postVolumeForget, postVolumeReturn } from "./weft/volumes/volumes.ts";

export const API_ROUTES: readonly ApiRoute[] = [
  needing(
    "nothing",
    merged(
      "GET",
      "/_ping",
      ping,
      "the Engine's answer. The header `Swarm` has this node's role in the cluster",
    ),
  ),
  needing("nothing", merged("HEAD", "/_ping", ping, "like GET")),
  merged(
    "GET",
    "/info",
    getInfo,
    "describes the Engine and, under `Swarm`, the cluster. Without the Engine only the cluster",
  ),
  merged("GET", "/events", streamEvents, "streams the events of the Engine and of the cluster"),
  merged("GET", "/networks", listNetworks, "lists the networks of the cluster and of the Engine"),
  merged("GET", "/networks/", listNetworks, "like `/networks`"),
  merged("GET", "/networks/:id", inspectNetwork, "describes a network"),
  merged("DELETE", "/networks/:id", deleteNetwork, "removes an unused network"),
  merged(
    "POST",
    "/networks/create",
    postNetwork,
    "creates a network: in the cluster with the driver `overlay` or swarm scope, otherwise in the Engine",
  ),
  merged(
    "POST",
    "/networks/prune",
    pruneNetworks,
    "removes the unused networks of the Engine and of the cluster",
  ),
  merged("POST", "/networks/:id/connect", connectNetwork, "connects a container to a network"),
  merged(
    "POST",
    "/networks/:id/disconnect",
    disconnectNetwork,
    "disconnects a container from a network",
  ),
  merged(
    "POST",
    "/containers/create",
    postContainer,
    "creates a container, in networks of the cluster too",
  ),
  merged(
    "GET",
    "/containers/json",
    listContainers,
    "lists containers. Tasks have the ports that their services publish",
  ),
  merged("GET", "/containers/:id/json", inspectContainer, "describes a container"),
  merged(
    "POST",
    "/containers/:id/rename",
    renameContainer,
    "renames a container, in networks of the cluster too",
  ),
  merged(
    "GET",
    "/distribution/:image+/json",
    inspectDistribution,
    "describes an image of a registry",
  ),
  merged("GET", "/volumes", listVolumes, "lists the volumes of the cluster and of the Engine"),
  merged("GET", "/volumes/:name", inspectVolume, "describes a volume"),
  merged(
    "POST",
    "/volumes/create",
    postVolume,
    "creates a volume: in the cluster with a `ClusterVolumeSpec`, otherwise in the Engine",
  ),
  merged("PUT", "/volumes/:name", putVolume, "changes the availability of a cluster volume"),
  merged("DELETE", "/volumes/:name", deleteVolume, "removes a volume"),
  weft("GET", "/swarm", inspectSwarm, "describes the cluster and shows its join tokens"),
  weft("POST", "/swarm/init", postSwarmInit, "creates a cluster with this node as its manager"),
  weft("POST", "/swarm/join", postSwarmJoin, "joins a cluster with a token"),
  weft("POST", "/swarm/leave", postSwarmLeave, "leaves the cluster"),
  change(
    "POST",
    "/swarm/update",
    postSwarmUpdate,
    "changes settings, rotates join tokens and the root certificate",
  ),
  weft(
    "GET",
    "/swarm/unlockkey",
    getUnlockKey,
    "shows the key that unlocks a manager. It is empty without autolock",
  ),
  weft("POST", "/swarm/unlock", postSwarmUnlock, "starts a manager that is locked"),
  needing("leader", weft("GET", "/nodes", listNodes, "lists nodes")),
  needing("leader", weft("GET", "/nodes/:id", inspectNode, "describes a node")),
  change(
    "POST",
    "/nodes/:id/update",
    postNodeUpdate,
    "changes a node's labels, role and availability",
  ),
  change(
    "DELETE",
    "/nodes/:id",
    deleteNode,
    "removes a node that is down. With `force=true` also others",
  ),
  weft(
    "GET",
    "/services",
    listServices,
    "lists services. `status=true` adds the number of running tasks",
  ),
  withImage(change("POST", "/services/create", postService, "creates a service")),
  weft(
    "GET",
    "/services/:id",
    inspectService,
    "describes a service. `insertDefaults=true` adds the defaults",
  ),
  withImage(
    change(
      "POST",
      "/services/:id/update",
      postServiceUpdate,
      "changes a service, or rolls it back",
    ),
  ),
  change("DELETE", "/services/:id", deleteService, "removes a service"),
  weft(
    "GET",
    "/services/:id/logs",
    serviceLogs,
    "streams the logs of a service's tasks from all nodes",
  ),
  weft("GET", "/tasks", listTasks, "lists tasks"),
  weft("GET", "/tasks/:id", inspectTask, "describes a task"),
  weft("GET", "/tasks/:id/logs", taskLogs, "streams the logs of a task"),
  weft(
    "GET",
    "/weft/logs",
    namedLogs,
    "streams the logs of the stack or service in each `name`, for `weft logs`",
  ),
  weft(
    "GET",
    "/weft/logs/further",
    furtherLogs,
    "follows those logs. Each `after` has a task's ID and the time of its last known line",
  ),
  weft(
    "POST",
    "/weft/stacks/:name/plan",
    postStackPlan,
    "tries the writes of a deploy without storing them, and lists their changes and refusals",
  ),
  {
    ...change(
      "POST",
      "/weft/stacks/:name/releases",
      postRelease,
      "commits the writes of a deploy in one transaction, as a release of the stack",
    ),
    prepare: attachImages,
  },
  weft(
    "POST",
    "/weft/stacks/:name/rollback/plan",
    postRollbackPlan,
    "tries a rollback without storing it, and lists its changes and refusals",
  ),
  change(
    "POST",
    "/weft/stacks/:name/rollback",
    postRollback,
    "commits an earlier good release of a stack again, as a new one",
  ),
  {
    ...change(
      "POST",
      "/weft/stacks/:name/images",
      postImages,
      "commits the running release again, with other tags of its images",
    ),
    prepare: attachNewImages,
  },
  weft(
    "GET",
    "/weft/stacks/:name/releases/:number",
    getReleaseChanges,
    "names the settings that a release has changed",
  ),
  weft("POST", "/weft/images/pull", postImagePull, "pulls an image to this manager, for a deploy"),
  weft(
    "GET",
    "/weft/stacks/:name/images",
    listKeptImages,
    "lists the images of a stack's services with stored files, which a deploy keeps",
  ),
  weft("GET", "/weft/stacks/:name/releases", listReleases, "lists the kept releases of a stack"),
  weft(
    "GET",
    "/weft/stacks/:name/addresses",
    getStackAddresses,
    "lists the addresses at which a stack answers",
  ),
  change(
    "POST",
    "/weft/stacks/:name/maintenance",
    postMaintenance,
    "begins or ends the maintenance of a stack, and waits for the nodes",
  ),
  change(
    "POST",
    "/weft/stacks/:name/remove",
    postStackRemoval,
    "removes a stack's services, secrets, configs and networks",
  ),
  weft(
    "GET",
    "/weft/stacks/:name/tasks",
    listStackTasks,
    "lists the tasks of a stack that have not ended",
  ),
  weft(
    "GET",
    "/weft/stacks/:name/volumes",
    listStackVolumes,
    "asks all nodes for the volumes of a stack, also of a removed one",
  ),
  weft(
    "GET",
    "/weft/notify",
    getNotify,
    "shows the hosts that get alerts and heartbeats, and their last failures",
  ),
  change("POST", "/weft/notify", postNotify, "tests and stores their URLs"),
  weft(
    "GET",
    "/weft/mesh",
    inspectMesh,
    "lists the endpoints of each published port, read from every node's kernel. With `local=true` this node answers alone",
  ),
  weft(
    "GET",
    "/weft/trace",
    tracePacket,
    "shows how the nodes forward a connection's first packet, or with `service=NAME` one for each of its ports. With `local=true` this node answers alone",
  ),
  weft(
    "GET",
    "/weft/overview",
    getOverview,
    "describes nodes, services, tasks and traffic, for `weft ui` and `weft nodes`",
  ),
  weft(
    "GET",
    "/weft/why",
    getWhy,
    "says what is wrong with each service, or with the one in `service`, and what to do. `name` also takes a stack or node",
  ),
  weft(
    "GET",
    "/weft/stats",
    getStats,
    "measures the CPU and memory of all tasks, or with `service=NAME` of one service or stack",
  ),
  change("POST", "/weft/runs", postRun, "prepares a task of `service` for `weft run`"),
  weft(
    "GET",
    "/weft/runs/:id",
    getRun,
    "waits for another state than `known`. The task ends if this request is cut, or missing for a minute",
  ),
  change("POST", "/weft/runs/:id/start", postRunStart, "starts the prepared task"),
  change("POST", "/weft/runs/:id/end", postRunEnd, "stops and removes the task"),
  change(
    "POST",
    "/weft/promote",
    postPromote,
    "continues the update of `service` after its canary; with `force=true` also if that does not run",
  ),
  change(
    "POST",
    "/weft/rebalance",
    postRebalance,
    "starts to move the tasks of all services, or of the one in `service`, to emptier nodes",
  ),
  weft("GET", "/weft/rebalance/plan", getRebalancePlan, "lists the same moves, and makes none"),
  weft("GET", "/weft/rebalance", getRebalance, "lists the latest rebalancing's moves and results"),
  change("POST", "/weft/rebalance/stop", postRebalanceStop, "ends the rebalancing in progress"),
  needing("nothing", weft("GET", "/metrics", getMetrics, "this node's metrics for Prometheus")),
  needing(
    "role",
    weft(
      "GET",
      "/weft/node",
      getMembership,
      "describes this node's role in the cluster, as in `/info`",
    ),
  ),
  weft(
    "GET",
    "/weft/backup",
    getBackup,
    "saves the whole cluster as one file, for `weft restore`. Without a quorum it needs `allowOutdated=true`",
  ),
  weft(
    "GET",
    "/weft/snapshots",
    listSnapshots,
    "lists the repository's snapshots, or those of `name`",
  ),
  weft(
    "GET",
    "/weft/snapshots/status",
    getSnapshotStatus,
    "shows the last snapshot, and the restores",
  ),
  change("POST", "/weft/snapshots", postSnapshot, "orders a snapshot"),
  change(
    "POST",
    "/weft/snapshots/enable",
    postSnapshotsEnable,
    "tries a repository, and stores it",
  ),
  change("POST", "/weft/snapshots/disable", postSnapshotsDisable, "deletes its credentials"),
  change("POST", "/weft/snapshots/restore", postSnapshotRestore, "plans or begins a restore"),
  weft(
    "POST",
    "/weft/reconnect",
    postReconnect,
    "gives this node new addresses, or renews its expired certificate",
  ),
  // Traefik drops a service's routes when one request for its tasks fails.
  {
    ...weft("GET", "/weft/discovery/:path+", discover, "answers a path of the discovery socket"),
    isSafeToRepeat: true,
  },
  weft("GET", "/weft/gossip", inspectGossip, "lists the nodes as this node's gossip sees them"),
  change(
    "POST",
    "/weft/gossip/rotate-key",
    postGossipKeyRotate,
    "replaces the key that encrypts gossip",
  ),
  needing(
    "role",
    weft("GET", "/weft/floating", listFloating, "lists the floating addresses and their holders"),
  ),
  needing(
    "role",
    weft(
      "POST",
      "/weft/floating/move",
      postFloatingMove,
      "moves the floating address in `address` to the node in `node`, and waits for that",
    ),
  ),
  weft("GET", "/weft/volumes", listLocalVolumes, "lists the local volumes of all nodes"),
  weft("GET", "/weft/volumes/policy", getVolumePolicy, "shows the cluster's volume policy"),
  change(
    "POST",
    "/weft/volumes/policy",
    postVolumePolicy,
    "sets that policy to `name`: stay or leave",
  ),
  change(
    "POST",
    "/weft/volumes/forget",
    postVolumeForget,
    "gives up the copy of the volume in `volume` on the node in `node`, and deletes no file",
  ),
  change(
    "POST",
    "/weft/volumes/return",
    postVolumeReturn,
    "moves the tasks that have left the volume in `volume` on the node in `node` back to it. `force` accepts a stale copy",
  ),
  weft(
    "GET",
    "/weft/volumes/rm",
    getVolumeDeletion,
    "checks whether the volume in `volume` can be deleted on the node in `node`",
  ),
  change("POST", "/weft/volumes/rm", postVolumeDeletion, "deletes that copy"),
  weft(
    "GET",
    "/weft/volumes/movable",
    listMovableVolumes,
    "lists the volumes that tasks follow on the node in `node`",
  ),
  change("POST", "/weft/volumes/moves", postVolumeMove, "begins a move for `weft volume move`"),
  weft("GET", "/weft/volumes/moves/:id", inspectVolumeMove, "describes a move"),
  change(
    "POST",
    "/weft/volumes/moves/:id",
    postVolumeMovePhase,
    "renews a move, and enters the phase in `phase`",
  ),
  change("DELETE", "/weft/volumes/moves/:id", deleteVolumeMove, "ends a move"),
  weft("GET", "/weft/encryption", inspectEncryption, "lists this node's encrypted tunnels"),
  change(
    "POST",
    "/weft/encryption/on",
    postEncryptionOn,
    "encrypts the unused ingress network, and all new overlay networks",
  ),
  change(
    "POST",
    "/weft/encryption/off",
    postEncryptionOff,
    "encrypts only the new networks that ask for it",
  ),
  change(
    "POST",
    "/weft/encryption/rotate-keys",
    postTunnelKeyRotate,
    "replaces all nodes' keys for encrypted networks",
  ),
  weft("GET", "/weft/http", getHttp, "shows the trusted proxies, and whether requests are logged"),
  change("POST", "/weft/http", postHttp, "changes these settings"),
  weft("GET", "/weft/acme", getAcme, "lists the certificates of host names, without their keys"),
  change("POST", "/weft/acme/enable", postAcmeEnable, "makes an account with an ACME issuer"),
  change(
    "POST",
    "/weft/acme/disable",
    postAcmeDisable,
    "deletes the account's key, which ends all orders",
  ),
  change("POST", "/weft/acme/retry", postAcmeRetry, "repeats failed orders at once"),
  change("POST", "/weft/acme/renew", postAcmeRenew, "replaces certificates, and can revoke them"),
  change("POST", "/weft/acme/dns", postAcmeDNS, "sets or removes zones for the challenge DNS-01"),
  weft("GET", "/secrets", listPayloads("secret"), "lists secrets, without their data"),
  change("POST", "/secrets/create", postPayload("secret"), "stores a secret"),
  weft("GET", "/secrets/:id", inspectPayload("secret"), "describes a secret, without its data"),
  change(
    "DELETE",
    "/secrets/:id",
    deletePayload("secret"),
    "removes a secret that no service uses",
  ),
  change(
    "POST",
    "/secrets/:id/update",
    postPayloadUpdate("secret"),
    "changes a secret's labels. Other data becomes a new version with a new ID",
  ),
  change(
    "POST",
    "/weft/secrets/set",
    postPayloadSet("secret"),
    "stores `Data` as the secret `Name`, and updates the services that have an old version",
  ),
  weft("GET", "/configs", listPayloads("config"), "lists configs"),
  change("POST", "/configs/create", postPayload("config"), "stores a config"),
  weft("GET", "/configs/:id", inspectPayload("config"), "describes a config, with its data"),
  change(
    "DELETE",
    "/configs/:id",
    deletePayload("config"),
    "removes a config that no service uses",
  ),
  change(
    "POST",
    "/configs/:id/update",
    postPayloadUpdate("config"),
    "changes a config's labels. Other data becomes a new version with a new ID",
  ),
  change(
    "POST",
    "/weft/configs/set",
    postPayloadSet("config"),
    "stores `Data` as the config `Name`, and updates the services that have an old version",
  ),
];

/** Paths below these belong to the cluster. The Engine never gets such a request, even when no route matches. */
const CLUSTER_ROOTS = ["/swarm", "/services", "/nodes", "/tasks", "/secrets", "/configs", "/weft"];

/** Whether a path, without its version, belongs to the cluster. */
export function isClusterPath(path: string): boolean {
  const bare = withoutQuery(path);
  return CLUSTER_ROOTS.some((root) => bare === root || bare.startsWith(`${root}/`));
}

/** Whether the Engine answers every method of a path, given without its version. */
export function isPassedThrough(path: string): boolean {
  const bare = withoutQuery(path);
  return !isClusterPath(bare) && !ROUTE_PATTERNS.some((pattern) => pattern.test(bare));
}

const ROUTE_PATTERNS = API_ROUTES.map(
  ({ path }) =>
    new RegExp(`^${path.replaceAll(/:[a-z]+\+/g, ".+").replaceAll(/:[a-z]+/g, "[^/]+")}$`),
);

function withoutQuery(path: string): string {
  return path.split("?", 1)[0] ?? path;
}

function weft(method: ApiRoute["method"], path: string, handle: Handler, does: string): ApiRoute {
  return { method, path, owner: "weft", needs: "store", does, handle };
}

function change(method: ApiRoute["method"], path: string, handle: Handler, does: string): ApiRoute {
  return { ...weft(method, path, handle, does), isChange: true };
}

function merged(method: ApiRoute["method"], path: string, handle: Handler, does: string): ApiRoute {
  return { method, path, owner: "merged", needs: "role", does, handle };
}

function withImage(route: ApiRoute): ApiRoute {
  return { ...route, prepare: attachImage };
}

function needing(needs: Prerequisite, route: ApiRoute): ApiRoute {
  return { ...route, needs };
}
