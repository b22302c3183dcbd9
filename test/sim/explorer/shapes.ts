/** The kinds of service that the explorer tries, each with the events that can happen to it. */
import type { ServiceSpec, TaskSpec, UpdateConfig } from "../../../src/shared/cluster/objects.ts";
import { makePort, makeService } from "../../../src/shared/cluster/testing/factories.ts";
import type { EventName } from "./events.ts";
import type { Sequence } from "./play.ts";

export interface Shape {
  readonly spec: ServiceSpec;
  readonly events: readonly EventName[];
  /** The events before each sequence. */
  readonly history?: Sequence;
  /** All tasks begin on the first node. */
  readonly isPiled?: true;
  readonly volumePolicy?: "leave";
}

export const SERVICE_NAME = "app";
export const DATA = { type: "volume", source: "data", target: "/data" } as const;

interface Settings {
  readonly update?: Partial<UpdateConfig>;
  readonly labels?: ServiceSpec["labels"];
  readonly task?: Partial<TaskSpec>;
  readonly hasPort?: false;
  readonly publishMode?: "host";
}

function service(mode: number | ServiceSpec["mode"], settings: Settings = {}): ServiceSpec {
  const { update, labels = {}, task, hasPort = true, publishMode = "ingress" } = settings;
  return makeService({
    name: SERVICE_NAME,
    ports: hasPort ? [makePort({ publishMode })] : [],
    task: { containerSpec: { image: "v1" }, ...task },
    spec: {
      labels,
      mode: typeof mode === "number" ? { replicated: { replicas: mode } } : mode,
      updateConfig: { parallelism: 1, failureAction: "rollback", ...update },
      rollbackConfig: {
        parallelism: update?.parallelism ?? 1,
        delay: update?.delay ?? 0,
        order: update?.order ?? "stop-first",
      },
    },
  }).spec;
}

const WRITES = ["good", "again", "label", "rollback", "hold", "unhold", "recreate"] as const;
const NODES = ["drainOld", "drainNew", "activate", "dieOld", "dieNew", "revive"] as const;
const JOB = [...WRITES, ...NODES, "crash", "interrupt", "leader"] as const;
const ANY = [...JOB, "missing", "sick"] as const;
const WEB = [...ANY, "unplaceable", "up", "down", "rebalance"] as const;
const DATABASE = [...ANY, "zero", "one", "moveVolume", "reboot", "loseDisk", "prune"] as const;
/** The events that change a version or the room. */
const TIGHT = ["good", "sick", "missing", "rollback", ...NODES, "crash", "leader"] as const;

const PAUSE = { failureAction: "pause" } as const;
const START_FIRST = { order: "start-first" } as const;
const WITH_DATA: Settings = {
  hasPort: false,
  task: { containerSpec: { image: "v1", mounts: [DATA] } },
};
const HOST_PORT: Settings = { publishMode: "host" };
/** A node has 8 GiB. */
const RESERVED: Settings = { task: { resources: { reservations: { memoryBytes: 5 * 2 ** 30 } } } };
const ONE_PER_NODE: Settings = { task: { placement: { maxReplicas: 1 } } };

export const SHAPES: Readonly<Record<string, Shape>> = {
  single: { spec: service(1), events: WEB },
  startFirst: { spec: service(1, { update: START_FIRST }), events: WEB },
  startFirstPause: { spec: service(1, { update: { ...START_FIRST, ...PAUSE } }), events: WEB },
  piled: { spec: service(2), events: WEB, isPiled: true },
  pause: { spec: service(2, { update: PAUSE }), events: WEB },
  delay: { spec: service(2, { update: { delay: 12e9 } }), events: [...WEB, "shortLived"] },
  workers: { spec: service(3, { update: { parallelism: 2 }, hasPort: false }), events: WEB },
  global: { spec: service({ global: {} }), events: ANY },
  canary: {
    spec: service(2, { labels: { "weft.update.canary": "5%" } }),
    events: [...WEB, "promote"],
  },
  autoscaled: {
    spec: service(1, { labels: { "weft.scale.max": "3", "weft.scale.cpu": "0.5" } }),
    events: [...ANY, "up", "load"],
  },
  database: { spec: service(1, WITH_DATA), events: DATABASE, volumePolicy: "leave" },
  stayingDatabase: { spec: service(1, WITH_DATA), events: DATABASE },
  job: {
    spec: service(
      { replicatedJob: {} },
      { hasPort: false, task: { restartPolicy: { condition: "on-failure" } } },
    ),
    events: JOB,
  },
  spareNode: { spec: service(2, HOST_PORT), events: [...TIGHT, "up"] },
  reserved: { spec: service(3, RESERVED), events: [...TIGHT, "up", "unplaceable"] },
  limited: { spec: service(3, ONE_PER_NODE), events: [...TIGHT, "label"] },
  limitedStartFirst: { spec: service(2, { ...ONE_PER_NODE, update: START_FIRST }), events: TIGHT },
  withoutNode: {
    spec: service(4, HOST_PORT),
    history: ["good", 45, "good", 45],
    events: ["good", "sick", "rollback", "label", "down", "drainOld", "dieNew", "leader"],
  },
  failedJoin: { spec: service({ global: {} }, HOST_PORT), history: ["failJoin"], events: TIGHT },
};
