/** Counters and times of the daemon's own work. Each module writes its own, and the metrics page shows all. */
import { Count, counter, Duration, gauge, type MetricFamily } from "./metrics.ts";

/** The packets that have left the programs of flow offload for one reason. */
export interface ReasonCount {
  /** `ports` for published ports, `overlays` for overlay networks. */
  readonly path: string;
  /** A key of `REASONS` in shared/mesh/offload-reasons.ts. Nodes of other versions may have others. */
  readonly reason: string;
  readonly packets: number;
}

export class Meters {
  /** Duration of a change of the kernel's state. Passes without a change do not count. */
  readonly apply = new Duration();
  readonly applyFailures = new Count();
  readonly audits = new Count();
  readonly repairs = new Count();
  /** Links on which established connections bypass the host's rules. */
  offloadedLinks = 0;
  /** Reads from the kernel how many packets have left the programs at these links, and why. */
  offloadReasons: () => readonly ReasonCount[] = () => [];
  /** From the moment a task may stop until its connections have ended or its time is over. */
  readonly drain = new Duration();
  /** From a heartbeat to the manager's answer. */
  readonly heartbeat = new Duration();
  /** From the request for a transaction until it is durable, with the time in the queue. */
  readonly commit = new Duration();
  readonly elections = new Count();
  /** Digests of the store that were compared with another manager's. */
  readonly comparisons = new Count();
  /** Times that this manager's copy of the store differed from etcd. */
  readonly mismatches = new Count();

  families(): readonly MetricFamily[] {
    return [
      this.apply.family(
        "weft_apply_duration_seconds",
        "Time that changes of this node's kernel took.",
      ),
      counter(
        "weft_apply_failures_total",
        "Changes of this node's kernel that failed and were tried again.",
        this.applyFailures.value,
      ),
      counter(
        "weft_audits_total",
        "Comparisons of this node's kernel with what it should hold.",
        this.audits.value,
      ),
      counter(
        "weft_audit_repairs_total",
        "Things in this node's kernel that somebody had changed and that were put right.",
        this.repairs.value,
      ),
      gauge(
        "weft_offload_links",
        "Links of this node at which established connections are forwarded past its rules.",
        this.offloadedLinks,
      ),
      counter(
        "weft_offload_packets_total",
        "Packets that the programs of flow offload have forwarded or left to the host, by reason.",
        this.offloadReasons().map(({ packets, ...labels }) => ({ labels, value: packets })),
      ),
      this.drain.family(
        "weft_drain_duration_seconds",
        "Time that tasks of this node waited for their connections before they were stopped.",
      ),
      this.heartbeat.family(
        "weft_session_heartbeat_duration_seconds",
        "Time from this node's heartbeats to its manager's answers.",
      ),
      this.commit.family(
        "weft_store_commit_duration_seconds",
        "Time until transactions of the cluster's store were durable; counted on managers.",
      ),
      counter(
        "weft_manager_elections_total",
        "Elections of a leader that this manager has seen, including planned handovers.",
        this.elections.value,
      ),
      counter(
        "weft_store_comparisons_total",
        "Comparisons of this manager's copy of the store with another manager's.",
        this.comparisons.value,
      ),
      counter(
        "weft_store_mismatches_total",
        "Times that this manager's copy of the store differed from etcd, and was read again.",
        this.mismatches.value,
      ),
    ];
  }
}
