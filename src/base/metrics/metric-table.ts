/** Every metric of the daemon. The metrics page takes its kinds and help texts from here, and so does the manual. */

export interface MetricInfo {
  readonly kind: "counter" | "gauge" | "histogram";
  /** The labels of its series, in their order. Tests compare them with the real ones. */
  readonly labels: readonly string[];
  readonly help: string;
}

const ofKind =
  (kind: MetricInfo["kind"]) =>
  (help: string, ...labels: readonly string[]): MetricInfo => ({ kind, labels, help });
const [counter, gauge, histogram] = [ofKind("counter"), ofKind("gauge"), ofKind("histogram")];

const OF_PORT = ["service", "protocol", "port", "task_id"];
const OF_TASK = ["service", "slot", "task_id"];

export const CLUSTER_METRICS = {
  weft_service_desired_tasks: gauge("Wanted tasks, as in `docker service ls`.", "service"),
  weft_service_running_tasks: gauge("Running tasks, without those on silent nodes.", "service"),
  weft_service_restarts: gauge(
    "Restarts of the present replicas. An update or scaling down lowers it, so use `delta`.",
    "service",
  ),
  weft_service_condition: gauge(
    "Always 1. The condition is `healthy`, `starting`, `updating`, `warning`, `failing`, `complete`, `scheduled`, `stopped` or `held`.",
    "service",
    "condition",
  ),
  weft_service_problems: gauge(
    "Causes that `weft why` prints, `failing` or `warning`. A service without any has no series. The kind `data-elsewhere` is a task without its volume's data.",
    "service",
    "kind",
    "severity",
  ),
  weft_volume_diverged_timestamp_seconds: gauge(
    "The `first` and `last` use of each copy, if a replica has written several copies of a local volume.",
    "service",
    "volume",
    "node",
    "use",
  ),
  weft_scale_last_change_timestamp_seconds: gauge(
    "The autoscaler's last change: `busy`, `quiet` or `out-of-range`.",
    "service",
    "reason",
  ),
  weft_scale_last_change_replicas: gauge(
    "Replicas that the autoscaler's last change added, negative if it removed some.",
    "service",
    "reason",
  ),
  weft_scale_blocked: gauge(
    "1 while the replicas cannot follow the load: `maximum`, `no-room`, `no-figures` or `failing-tasks`.",
    "service",
    "reason",
  ),
  weft_job_last_success_timestamp_seconds: gauge(
    "End of the last run of a scheduled job in which all tasks completed. 0 without one.",
    "service",
  ),
  weft_job_overdue_seconds: gauge(
    "Time since the schedule's first time that no successful run has followed, or 0. It grows while runs last, fail or are skipped, and while the job is held.",
    "service",
  ),
  weft_snapshot_problems: gauge(
    "Problems of `weft snapshot` in `weft why`: missing volumes, a failed or overdue snapshot, a failed check.",
  ),
  weft_snapshot_last_success_timestamp_seconds: gauge(
    "Start of the last snapshot that lacks nothing, or 0.",
  ),
  weft_nodes: gauge("Nodes that are `ready`, `unknown`, `disconnected` or `down`.", "state"),
  weft_host_certificate_start_timestamp_seconds: gauge(
    "Start of the validity of a host name's certificate. A name without one has no series.",
    "host",
  ),
  weft_host_certificate_expiry_timestamp_seconds: gauge(
    "End of the validity of a host name's certificate.",
    "host",
  ),
  weft_node_disk_low: gauge(
    "1 for each disk that a node reports as full or nearly full. Other disks have no series.",
    "node",
    "node_id",
    "path",
  ),
  weft_node_ready: gauge(
    "1 if the node is ready. A node that has left has 0 until `docker node rm`.",
    "node",
    "node_id",
  ),
};

export const TRAFFIC_METRICS = {
  weft_port_connections_total: counter(
    "Connections and UDP flows to an endpoint of a published port.",
    ...OF_PORT,
  ),
  weft_port_receive_bytes_total: counter(
    "Bytes from clients, with IP and TCP headers.",
    ...OF_PORT,
  ),
  weft_port_receive_packets_total: counter("Packets from clients.", ...OF_PORT),
  weft_port_transmit_bytes_total: counter("Bytes to clients.", ...OF_PORT),
  weft_port_transmit_packets_total: counter("Packets to clients.", ...OF_PORT),
  weft_port_losses_total: counter(
    "Times that ended connections were not counted, because too many ended at once.",
  ),
  weft_endpoint_connections: gauge(
    "Open TCP connections from outside to a task, by its own port.",
    ...OF_TASK,
    "port",
  ),
  weft_endpoint_receive_bytes_total: counter("Bytes that a task received.", ...OF_TASK),
  weft_endpoint_receive_packets_total: counter("Packets that a task received.", ...OF_TASK),
  weft_endpoint_transmit_bytes_total: counter("Bytes that a task sent.", ...OF_TASK),
  weft_endpoint_transmit_packets_total: counter("Packets that a task sent.", ...OF_TASK),
  weft_service_endpoints: gauge(
    "Endpoints of a published port on all nodes, `live` or `draining`.",
    "service",
    "protocol",
    "port",
    "state",
  ),
};

export const PROXY_METRICS = {
  weft_http_requests_total: counter(
    "Ended requests, including those that the proxy answered itself. `code` is `1xx` to `5xx`, or `other` without a response.",
    "service",
    "code",
  ),
  weft_http_response_duration_seconds: histogram(
    "Time from a request's headers to those of the task's response. It has no `_sum`.",
    "service",
  ),
};

export const NODE_METRICS = {
  weft_build_info: gauge("Always 1, with the versions of Weft and Node.js.", "version", "node"),
  weft_member: gauge("1 if the node is part of a cluster."),
  weft_session_up: gauge("1 if the node has a session with a manager."),
  weft_session_heartbeat_duration_seconds: histogram(
    "Time from a heartbeat to the manager's answer.",
  ),
  weft_peer_problems: gauge("Peers that this node does not reach, or only in part.", "kind"),
  weft_certificate_start_timestamp_seconds: gauge(
    "Start of the validity of the `node` certificate and the `root`.",
    "certificate",
  ),
  weft_certificate_expiry_timestamp_seconds: gauge(
    "End of a certificate's validity. During a rotation, `root` is the one that ends first.",
    "certificate",
  ),
  weft_drain_duration_seconds: histogram("Time that stopping tasks waited for their connections."),
  weft_port_problems: gauge("Published ports that another process of this host has."),
  weft_applied_revision: gauge(
    "Revision of the mesh in this node's kernel. Nodes get only the changes that concern them, so their numbers differ.",
  ),
  weft_apply_duration_seconds: histogram("Time to change the kernel."),
  weft_apply_failures_total: counter(
    "Changes and audits of the kernel that failed and were retried.",
  ),
  weft_audits_total: counter("Comparisons of the kernel with the desired state."),
  weft_audit_repairs_total: counter("Differences that audits have found and repaired."),
  weft_offload_links: gauge(
    "Links at which established connections bypass the rules; 0 if the kernel cannot, or with `--no-flow-offload`.",
  ),
  weft_offload_packets_total: counter(
    "Packets that flow offload has forwarded or left to the host.",
    "path",
    "reason",
  ),
  process_cpu_seconds_total: counter("CPU time of the daemon."),
  process_resident_memory_bytes: gauge("Resident memory of the daemon."),
  process_start_time_seconds: gauge("Start time of the daemon."),
};

export const GOSSIP_METRICS = {
  weft_gossip_members: gauge(
    "Nodes as this one sees them: `alive`, `suspect`, `dead`, `left`.",
    "state",
  ),
  weft_gossip_lag: gauge("Endpoint updates of other nodes that this one lacks."),
  weft_gossip_disputed: gauge(
    "Announcements ignored because they contradict the managers' assignments.",
  ),
  weft_gossip_packets_total: counter("Packets, `in` and `out`.", "direction"),
  weft_gossip_transmit_bytes_total: counter("Bytes sent."),
  weft_gossip_refused_total: counter(
    "Packets dropped: `unsealed` (no current key decrypts them) or `undecodable` (not valid gossip).",
    "reason",
  ),
  weft_gossip_exchanges_total: counter(
    "Full exchanges with another node, `done` and `failed`.",
    "outcome",
  ),
};

export const FLOATING_METRICS = {
  weft_floating_held: gauge(
    "1 if this node holds the floating address, else 0. The sum over all nodes should be 1.",
    "address",
  ),
  weft_floating_takeovers_total: counter("Times that this node has taken a floating address."),
};

export const MANAGER_METRICS = {
  weft_manager_leader: gauge("1 if this manager leads the cluster."),
  weft_manager_elections_total: counter(
    "Elections that this manager has seen, including planned handovers.",
  ),
  weft_manager_sessions: gauge("Nodes that have a session with this manager."),
  weft_store_commit_duration_seconds: histogram("Time until a transaction is durable."),
  weft_store_comparisons_total: counter(
    "Comparisons of this manager's copy of the store with another manager's.",
  ),
  weft_store_mismatches_total: counter(
    "Times that this manager's copy differed from etcd, and was read again.",
  ),
  weft_store_revision: gauge("Revision of the store."),
  weft_store_objects: gauge("Objects in the store.", "kind"),
};

export const METRICS = {
  ...CLUSTER_METRICS,
  ...TRAFFIC_METRICS,
  ...PROXY_METRICS,
  ...NODE_METRICS,
  ...GOSSIP_METRICS,
  ...FLOATING_METRICS,
  ...MANAGER_METRICS,
};

export type MetricName = keyof typeof METRICS;
