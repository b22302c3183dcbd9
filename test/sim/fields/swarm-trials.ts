/** The fields of `swarm init`, `swarm join` and `swarm update`. */
import { linesOf } from "./facts.ts";
import {
  CONTAINER,
  HOUR_NS,
  SECOND_NS,
  type Stage,
  separately,
  TASK,
  type Trial,
} from "./trial.ts";

const TWO_NODES = { "join.Availability": "active", "service.Mode.Global": {} };
const DAY_MS = 86_400_000;

async function noteCertificate({ cluster }: Stage): Promise<void> {
  const { notBefore = 0, notAfter = 0 } =
    cluster.nodes[1]?.weft?.life.running?.certificates.validity ?? {};
  cluster.note(`valid for ${Math.round((notAfter - notBefore) / DAY_MS)} days`);
}

/** For fields whose only purpose is that clients read them. */
function showing(path: string): NonNullable<Trial["script"]> {
  return async ({ cluster, manager }) => {
    for (const line of linesOf("shown", await cluster.ask(manager, "GET", path)))
      cluster.note(line);
  };
}

export const SWARM_TRIALS: readonly Trial[] = [
  {
    at: "swarm",
    given: TWO_NODES,
    script: noteCertificate,
    fields: {
      "TaskDefaults.LogDriver.Name": ["local", "LogConfig.Type=local"],
      "TaskDefaults.LogDriver.Options": [{ "max-size": "1m" }, "LogConfig.Config.max-size=1m"],
      "EncryptionConfig.AutoLockManagers": [true, "unlockKey=SWMKEY"],
      "CAConfig.NodeCertExpiry": [48 * HOUR_NS, "valid for 2 days"],
      "Raft.SnapshotInterval": [7, "Raft.SnapshotInterval has no effect"],
      "Raft.KeepOldSnapshots": [7, "Raft.KeepOldSnapshots has no effect"],
      "Raft.LogEntriesForSlowFollowers": [7, "Raft.LogEntriesForSlowFollowers has no effect"],
      "Raft.ElectionTick": [7, "Raft.ElectionTick has no effect"],
      "Raft.HeartbeatTick": [7, "Raft.HeartbeatTick has no effect"],
    },
  },
  ...separately({
    at: "swarm",
    fields: {
      Name: ["other", 'must be named "default"'],
      "CAConfig.ForceRotate": [1, "a certificate from the new root"],
      "CAConfig.ExternalCAs[].Protocol": ["other", "invalid protocol"],
    },
  }),
  {
    at: "swarm",
    script: ({ deploy }) => deploy({ [`${CONTAINER}.Image`]: "slow:latest" }),
    fields: { "Orchestration.TaskHistoryRetentionLimit": [1, "tasks=[running]"] },
  },
  {
    at: "swarm",
    given: { "join.Availability": "active", "service.Mode.Replicated.Replicas": 2 },
    async script({ cluster }) {
      cluster.nodes[1]?.powerOff();
      await cluster.world.sleep(20_000);
    },
    fields: { "Dispatcher.HeartbeatPeriod": [60 * SECOND_NS, "hosts=[n1]"] },
  },
  {
    at: "init",
    given: { "network.Name": "lan", [`${TASK}.Networks[].Target`]: "lan" },
    fields: {
      ListenAddr: ["0.0.0.0:2400", /managerStatus.addr=.*:2400/],
      AdvertiseAddr: ["192.0.2.1", "managerStatus.addr=192.0.2.1"],
      DataPathAddr: ["192.0.2.2", /^kernel.*=192.0.2.2/m],
      DataPathPort: [7777, /^kernel.*=7777/m],
      DefaultAddrPool: [["10.20.0.0/16"], "IPv4Address=10.20."],
      SubnetSize: [26, /^kernel.*\/26/m],
      AutoLockManagers: [true, "unlockKey=SWMKEY"],
      Spec: [{ TaskDefaults: { LogDriver: { Name: "local" } } }, "LogConfig.Type=local"],
    },
  },
  { at: "init", fields: { Availability: ["drain", "tasks=[pending]"] } },
  {
    at: "init",
    // The update removes the setting, and the second init asks for it again.
    given: { "init.Spec.Orchestration.TaskHistoryRetentionLimit": 1, "swarm.Name": "default" },
    script: ({ post }) => post("/swarm/init", "init"),
    fields: {
      ForceNewCluster: [true, /no effect with --force-new-cluster.*settings=orchestration$/m],
    },
  },
  ...separately({
    at: "join",
    given: TWO_NODES,
    fields: {
      ListenAddr: ["nope0", /refused: POST \/swarm\/join.*listen/],
      AdvertiseAddr: ["192.0.2.1", "node.addr=192.0.2.1"],
      DataPathAddr: ["192.0.2.2", /^kernel.*=192.0.2.2/m],
      RemoteAddrs: [["192.0.2.3"], /refused: POST \/swarm\/join.*Timeout/],
      JoinToken: ["other", "invalid join token"],
      Availability: ["drain", "hosts=[n1]"],
    },
  }),
  {
    at: "init",
    script: showing("/swarm"),
    fields: { ClusterID: ["a".repeat(25), "shown.ID=aaaaa"] },
  },
  {
    at: "init",
    given: { "init.DefaultAddrPool": ["10.20.0.0/16"] },
    script: showing("/swarm"),
    fields: { DefaultAddrPool: [null, "shown.DefaultAddrPool=10.0.0.0/8"] },
  },
  ...Object.entries({
    swarm: "/swarm",
    secret: "/secrets",
    config: "/configs",
    volume: "/volumes/data",
  }).map(
    ([at, path]): Trial => ({
      at,
      script: showing(path),
      fields: { Labels: [{ a: "b" }, /^shown.*Labels.a=b/m] },
    }),
  ),
];
