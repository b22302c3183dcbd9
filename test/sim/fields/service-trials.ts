/** The fields of a service that decide where and when its tasks run, and how clients reach them. */
import { BOOT_MS, join } from "../cluster/operations/nodes.ts";
import { update } from "../cluster/operations/operation.ts";
import {
  CONTAINER,
  HOUR_NS,
  SECOND_NS,
  type Stage,
  separately,
  TASK,
  type Trial,
} from "./trial.ts";

const IMAGE = `${CONTAINER}.Image`;
const REPLICAS = "service.Mode.Replicated.Replicas";
const TWO_NODES = { "join.Availability": "active" };
const wait = ({ cluster }: Stage) => cluster.world.sleep(30_000);

/** Both kinds of change replace two tasks of the image "slow". */
function changeTrials(kind: "Update" | "Rollback"): readonly Trial[] {
  const at = `service.${kind}Config`;
  const isUpdate = kind === "Update";
  const to = (image: string, more = {}) => ({
    at,
    given: {
      [REPLICAS]: 2,
      [IMAGE]: isUpdate ? "slow:latest" : image,
      [`${at}.Parallelism`]: 1,
      ...more,
    },
    async script({ deploy }: Stage) {
      await deploy({ [IMAGE]: isUpdate ? image : "slow:latest" });
      if (!isUpdate) await deploy({}, "&rollback=previous");
    },
  });
  return [
    ...separately({
      ...to("quick:latest"),
      fields: {
        Delay: [HOUR_NS, "running=[quick slow]"],
        Monitor: [HOUR_NS, /update=(updating|rollback_started)/],
      },
    }),
    ...separately({
      ...to("checked:latest", { [`${at}.Delay`]: HOUR_NS }),
      fields: {
        Parallelism: [2, "running=[checked checked]"],
        Order: [
          "start-first",
          /slow:latest\) starts[^]*checked:latest\) starts[^]*slow:latest\) gets its stop/,
        ],
      },
    }),
    ...separately({
      ...to("broken:latest"),
      fields: {
        FailureAction: ["continue", /update=\w*completed/],
        MaxFailureRatio: [1, /update=\w*completed/],
      },
    }),
  ];
}

/** Scales to six tasks on three nodes, of which only the first has a rack. */
async function labelRacks({ cluster, manager, deploy }: Stage): Promise<void> {
  const labelled = (spec: object) => ({ ...spec, Labels: { rack: "a" } });
  await update(cluster, cluster.world.random, `/nodes/${manager.nodeID}`, labelled);
  const third = cluster.addNode();
  await cluster.world.sleep(BOOT_MS);
  await join(cluster, cluster.world.random, third, "Worker");
  await deploy({ [REPLICAS]: 6 });
}

export const SERVICE_TRIALS: readonly Trial[] = [
  ...separately({
    at: "service",
    fields: {
      Name: ["shop", "service.name=shop"],
      Labels: [{ "weft.hold": "true" }, "running=[]"],
      "Mode.Replicated.Replicas": [2, "running=[quick quick]"],
      "Mode.ReplicatedJob.MaxConcurrent": [2, "running=[quick quick]"],
      "TaskTemplate.Runtime": ["attachment", "400 unsupported runtime"],
    },
  }),
  {
    at: TASK,
    given: { [`${TASK}.Runtime`]: "plugin" },
    fields: { PluginSpec: [{ Name: "a" }, "only supported in experimental"] },
  },
  { at: "service.Mode", given: TWO_NODES, fields: { Global: [{}, "hosts=[n1 n2]"] } },
  ...separately({
    at: "service.Mode",
    given: { ...TWO_NODES, [IMAGE]: "once:latest" },
    script: wait,
    fields: {
      GlobalJob: [{}, "tasks=[complete complete]"],
      "ReplicatedJob.TotalCompletions": [3, "tasks=[complete complete complete]"],
    },
  }),
  {
    at: TASK,
    script: ({ deploy }) => deploy({ [`${TASK}.ForceUpdate`]: 0 }),
    fields: { ForceUpdate: [1, "tasks=[running shutdown]"] },
  },
  ...separately({
    at: `${TASK}.Resources.Reservations`,
    fields: {
      NanoCPUs: [1e12, "insufficient resources"],
      MemoryBytes: [1e12, "insufficient resources"],
      "GenericResources[].NamedResourceSpec.Kind": ["gpu", "insufficient resources"],
    },
  }),
  {
    at: `${TASK}.Resources.Reservations.GenericResources[].DiscreteResourceSpec`,
    fields: {
      Kind: ["gpu", "Env=DOCKER_RESOURCE_GPU="],
      Value: [2, "Env=DOCKER_RESOURCE_GPU=2"],
    },
  },
  ...separately({
    at: `${TASK}.Placement`,
    given: { [REPLICAS]: 2 },
    fields: {
      Constraints: [["node.role==worker"], "constraints not satisfied"],
      MaxReplicas: [1, "tasks=[pending running]"],
      "Platforms[].Architecture": ["s390x", "unsupported platform"],
      "Platforms[].OS": ["windows", "unsupported platform"],
    },
  }),
  {
    at: `${TASK}.Placement`,
    given: TWO_NODES,
    script: labelRacks,
    fields: { "Preferences[].Spread.SpreadDescriptor": ["node.labels.rack", "hosts=[n1 n1 n1 n2"] },
  },
  ...separately({
    at: `${TASK}.RestartPolicy`,
    given: { [IMAGE]: "broken:latest" },
    script: wait,
    fields: {
      Condition: ["none", "tasks=[failed]"],
      Delay: [HOUR_NS, "tasks=[failed ready]"],
      MaxAttempts: [1, "tasks=[failed failed]"],
    },
  }),
  {
    at: `${TASK}.RestartPolicy`,
    given: { [IMAGE]: "broken:latest", [`${TASK}.RestartPolicy.MaxAttempts`]: 1 },
    script: wait,
    fields: { Window: [SECOND_NS, "tasks=[failed failed failed"] },
  },
  ...changeTrials("Update"),
  ...changeTrials("Rollback"),
  {
    at: "service.EndpointSpec.Ports[]",
    fields: {
      Protocol: ["udp", "reserved=udp/"],
      TargetPort: [53, /kernel.*targetPort=53/],
      PublishedPort: [5353, "reserved=udp/5353"],
    },
  },
  {
    at: "service.EndpointSpec.Ports[]",
    given: {
      [REPLICAS]: 2,
      "service.EndpointSpec.Ports[]": { TargetPort: 80, PublishedPort: 8080 },
    },
    fields: { PublishMode: ["host", "host-mode port already in use"] },
  },
];
