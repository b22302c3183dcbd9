/** The answer of `/weft/stats`. It takes about half a second, because the nodes measure CPU time over that period. */

export interface StatsAnswer {
  /** Milliseconds since the epoch. */
  readonly At: number;
  readonly Services: readonly ServiceStats[];
  /** The running tasks. */
  readonly Tasks: readonly TaskStats[];
  readonly Nodes: readonly NodeStats[];
}

/** The sum over the measured tasks. CPU and memory are absent if tasks run and none of them was measured. */
export interface Usage {
  /** As in `docker stats`: 100 is one core. */
  readonly CPUPercent?: number;
  /** As in `docker stats`: without the inactive page cache. */
  readonly MemoryBytes?: number;
}

export interface ServiceStats extends Usage {
  readonly ID: string;
  readonly Name: string;
  /** The number of running tasks. */
  readonly Tasks: number;
  readonly Restarts: number;
}

export interface TaskStats extends Usage {
  readonly ID: string;
  /** As in `docker service ps`: "web.1". */
  readonly Name: string;
  readonly ServiceID: string;
  readonly NodeID: string;
  /** Absent without a limit. */
  readonly MemoryLimitBytes?: number;
  /** The restarts of its slot. */
  readonly Restarts: number;
}

/** The usage is that of the node's tasks, without the host's other processes. */
export interface NodeStats extends Usage {
  readonly ID: string;
  readonly Hostname: string;
  /** The number of running tasks. */
  readonly Tasks: number;
  readonly Restarts: number;
  readonly CPUs: number;
  readonly MemoryTotalBytes: number;
  /** The host's memory that programs can still get. Absent if the node has not measured it. */
  readonly MemoryAvailableBytes?: number;
  /** The file system with the Engine's images, containers and volumes. */
  readonly Disk?: {
    readonly Path: string;
    readonly TotalBytes: number;
    readonly FreeBytes: number;
  };
  /** Why the node's tasks were not measured. */
  readonly Problem?: string;
}
