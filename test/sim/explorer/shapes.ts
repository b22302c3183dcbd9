/** The kinds of service that the explorer tries, each with the events that can happen to it. */
import type { ServiceSpec, TaskSpec, UpdateConfig } from "../../../src/shared/cluster/objects.ts";
import { makePort, makeService } from "../../../src/shared/cluster/testing/factories.ts";
import type { EventName } from "./events.ts";

export interface Shape {
  readonly spec: ServiceSpec;
  readonly events: readonly EventName[];
  /** All tasks begin on the first node. */
  readonly isPiled?: true;
  readonly volumePolicy?: "stay";
}

export const SERVICE_NAME = "app";
export const DATA = { type: "volume", source: "data", target: "/data" } as const;

interface Settings {
  readonly update?: Partial<UpdateConfig>;
  readonly labels?: ServiceSpec["labels"];
  readonly task?: Partial<TaskSpec>;
  readonly hasPort?: false;
}

function service(mode: number | ServiceSpec["mode"], settings: Settings = {}): ServiceSpec {
  const { update, labels = {}, task, hasPort = true } = settings;
  return makeService({
    name: SERVICE_NAME,
    ports: hasPort ? [makePort()] : [],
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

const PAUSE = { failureAction: "pause" } as const;
const START_FIRST = { order: "start-first" } as const;
const WITH_DATA: Settings = {
  hasPort: false,
  task: { containerSpec: { image: "v1", mounts: [DATA] } },
};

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
  database: { spec: service(1, WITH_DATA), events: DATABASE },
  stayingDatabase: { spec: service(1, WITH_DATA), events: DATABASE, volumePolicy: "stay" },
  job: {
    spec: service(
      { replicatedJob: {} },
      { hasPort: false, task: { restartPolicy: { condition: "on-failure" } } },
    ),
    events: JOB,
  },
};
