/** Every metric of the daemon moves when its event happens, and the manual lists exactly these metrics. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { metricsPage } from "../../../../src/base/metrics/metrics.ts";
import type { Random } from "../../../../src/base/random.ts";
import { DAY_MS, TestAuthority } from "../../../../src/manager/acme/testing/test-authority.ts";
import {
  putSnapshotResults,
  putSnapshotSettings,
} from "../../../../src/manager/store/records/snapshot-records.ts";
import { NodeGossip } from "../../../../src/node/agent/gossip/node-gossip.ts";
import { EndpointBook } from "../../../../src/node/gossip/endpoint-book.ts";
import { DOCUMENTED, MetricProofs, OF_REAL_HOSTS } from "../../../support/metric-proofs.ts";
import { Cluster } from "../cluster.ts";
import { type Program, TARGET_PORT } from "../edges/programs.ts";
import { Keyspace } from "../etcd/keyspace.ts";
import type { SimNode } from "../node.ts";
import { floatingAddress } from "../operations/floating.ts";
import { join, LISTEN_ADDR, rotateRoot, setAvailability } from "../operations/nodes.ts";
import { update } from "../operations/operation.ts";
import { SCALED, work } from "../operations/scaling.ts";
import { create, scale } from "../operations/services.ts";
import { BROKEN_IMAGE, KINDS, type ServiceSpec, webSpec } from "../operations/specs.ts";
import { deployReport } from "../operations/timing.ts";
import { choosePolicy } from "../operations/volume-policy.ts";
import { createSocket } from "../platform/dgram.ts";
import { fork } from "../world/chance.ts";
import { currentProcess } from "../world/process.ts";
import { World } from "../world/world.ts";

const MOVED_MS_MAX = 180_000;
const POLL_MS = 500;
const GOSSIP_PORT = 7946;

interface Stage {
  readonly cluster: Cluster;
  readonly random: Random;
  readonly proofs: MetricProofs<SimNode>;
  readonly nodes: readonly [SimNode, SimNode, SimNode];
  readonly mock: TestContext["mock"];
}

// This is no `scenario`, because its checks refuse the wrong copy of the store that one metric counts.
test("every metric moves, and docs/reference/metrics.md has each with its labels", async ({
  mock,
}) => {
  const world = new World(1);
  const cluster = new Cluster(world);
  const proofs = new MetricProofs<SimNode>(
    async (node) => metricsPage(await familiesOf(node)),
    async (problem) => {
      const deadline = world.now + MOVED_MS_MAX;
      for (let found = await problem(); found !== undefined; found = await problem()) {
        assert.ok(world.now < deadline, found);
        await world.sleep(POLL_MS);
      }
    },
  );
  const families = await world.run(async () => {
    const nodes = [cluster.addNode(), cluster.addNode(), cluster.addNode()] as const;
    const stage = { cluster, random: fork(world.random), proofs, nodes, mock };
    for (const prove of [
      newCluster,
      services,
      floating,
      gossip,
      certificates,
      hostNames,
      schedule,
      scaling,
      divergedVolume,
      snapshots,
      fillingDisk,
      lostNode,
      severalManagers,
    ]) {
      await world.sleep(5_000);
      await prove(stage);
    }
    return await familiesOf(cluster.leader as SimNode);
  });
  const names = families.map(({ name }) => name);
  assert.deepEqual([...proofs.moved, ...OF_REAL_HOSTS].sort(), names.sort());
  assert.deepEqual([...DOCUMENTED.keys()].sort(), names);
});

async function familiesOf({ name, daemon, weft }: SimNode) {
  assert.ok(daemon && weft, `${name} has a daemon`);
  return await daemon.call(() => weft.metrics());
}

async function newCluster({ cluster, random, proofs, nodes: [n1, n2, n3] }: Stage) {
  const init = { ListenAddr: LISTEN_ADDR, AdvertiseAddr: n1.host.address };
  await proofs.after(() => cluster.ask(n1, "POST", "/swarm/init", init), n1, {
    weft_member: 1,
    weft_session_up: 1,
    weft_manager_leader: 1,
    weft_session_heartbeat_duration_seconds: "more",
    weft_store_commit_duration_seconds: "more",
  });
  // A start of the daemon opens the store in another way than `swarm init`.
  await n1.stopDaemon();
  n1.startDaemon();
  await cluster.world.sleep(10_000);
  const joinAll = () => Promise.all([n2, n3].map((node) => join(cluster, random, node, "Worker")));
  await proofs.after(joinAll, n1, {
    weft_manager_sessions: 3,
    'weft_nodes{state="ready"}': 3,
    'weft_store_objects{kind="node"}': 3,
    weft_store_revision: "more",
    weft_store_commit_duration_seconds: "more",
    'weft_gossip_members{state="alive"}': 3,
    'weft_gossip_packets_total{direction="in"}': "more",
    weft_gossip_transmit_bytes_total: "more",
    'weft_gossip_exchanges_total{outcome="done"}': "more",
  });
}

async function floating({ cluster, random, proofs, nodes: [n1] }: Stage) {
  const address = floatingAddress(cluster);
  const label = () =>
    update<ServiceSpec>(cluster, random, "/services/web1", (spec) => ({
      ...spec,
      Labels: { "weft.publish.floating": address },
    }));
  // Only a node with an interface in the address' subnet can take it.
  for (const node of cluster.nodes) node.lan.hasCarrier = node === n1;
  await proofs.after(label, n1, {
    [`weft_floating_held{address="${address}"}`]: 1,
    weft_floating_takeovers_total: 1,
  });
}

async function services({ cluster, random, proofs, nodes: [n1] }: Stage) {
  const program = () => [...n1.engine.programs.values()][0] as Program;
  await proofs.after(() => create(cluster, random, webSpec(3)), n1, {
    'weft_service_desired_tasks{service="web1"}': 3,
    'weft_service_running_tasks{service="web1"}': 3,
    'weft_service_endpoints{service="web1",port="8080",state="live"}': 3,
    weft_applied_revision: "more",
    'weft_service_condition{service="web1",condition="healthy"}': 1,
  });
  await proofs.after(() => n1.engine.exit(program().config.taskID, 1), n1, {
    'weft_service_running_tasks{service="web1"}': 2,
    'weft_service_restarts{service="web1"}': 1,
  });
  await cluster.world.sleep(20_000);
  await proofs.after(() => program().accept(40_000), n1, {
    'weft_endpoint_connections{service="web1",port="80"}': 1,
  });
  await proofs.after(() => scale(cluster, random, "web1", 0), n1, {
    'weft_service_desired_tasks{service="web1"}': 0,
    'weft_service_condition{service="web1",condition="stopped"}': 1,
    weft_drain_duration_seconds: 1,
  });
  n1.keeper.busy.add("tcp/8081");
  const EndpointSpec = { Ports: [{ TargetPort: TARGET_PORT, PublishedPort: 8081 }] };
  const broken = { ...webSpec(1, BROKEN_IMAGE), Name: "broken", EndpointSpec };
  await proofs.after(() => create(cluster, random, broken), n1, {
    'weft_service_restarts{service="broken"}': 3,
    'weft_service_problems{service="broken",kind="port-conflict"}': 1,
    'weft_service_problems{service="broken",kind="crash",severity="failing"}': 1,
    'weft_service_condition{service="broken",condition="failing"}': 1,
    weft_port_problems: 1,
  });
  await proofs.after(() => cluster.ask(n1, "DELETE", "/services/broken"), n1, {
    'weft_service_restarts{service="broken"}': 0,
  });
}

async function gossip({ cluster, random, proofs, nodes: [n1, n2, n3], mock }: Stage) {
  const sendText = () => createSocket().send(Buffer.from("text"), GOSSIP_PORT, n1.host.address);
  await proofs.after(sendText, n1, { 'weft_gossip_refused_total{reason="unsealed"}': 1 });
  // Nodes announce their tasks without addresses, and n3 does not learn from the manager that these run.
  const setOwn = Reflect.get(NodeGossip.prototype, "setOwn");
  const faulty = mock.method(
    NodeGossip.prototype,
    "setOwn",
    function (this: NodeGossip, own: Parameters<typeof setOwn>[0]) {
      setOwn.call(
        this,
        own.map((endpoint) => ({ ...endpoint, addresses: [] })),
      );
    },
  );
  let reconnect = () => {};
  const start = async () => {
    await update<ServiceSpec>(cluster, random, "/services/web1", () => webSpec(3, "slow:latest"));
    await cluster.until(MOVED_MS_MAX, () => (n2.engine.programs.size > 0 ? undefined : "no task"));
    reconnect = cluster.world.network.cut(n1.host, n3.host);
  };
  await proofs.after(start, n3, { weft_gossip_disputed: "more" });
  reconnect();
  faulty.mock.restore();
  await cluster.world.sleep(20_000);
  // Nodes ignore announcements for a while. The answers to their pings show what they lack.
  const deaf = mock.method(EndpointBook.prototype, "learn", () => []);
  const crash = () => [...n2.engine.programs.keys()].map((taskID) => n2.engine.exit(taskID, 1));
  await proofs.after(crash, n3, { weft_gossip_lag: "more" });
  deaf.mock.restore();
}

async function certificates({ cluster, random, proofs, nodes: [, n2] }: Stage) {
  const value = await proofs.read(n2);
  const daysLeft = (certificate: string) => {
    const expiry = value(`weft_certificate_expiry_timestamp_seconds{certificate="${certificate}"}`);
    return (expiry - Date.now() / 1_000) / 86_400;
  };
  assert.equal(Math.round(daysLeft("node")), 90);
  assert.ok(daysLeft("root") > 10 * 365);
  await proofs.after(() => rotateRoot(cluster, random), n2, {
    'weft_certificate_start_timestamp_seconds{certificate="node"}': "more",
    'weft_certificate_expiry_timestamp_seconds{certificate="node"}': "more",
    'weft_certificate_expiry_timestamp_seconds{certificate="root"}': "more",
  });
}

async function hostNames({ cluster, random, proofs, nodes: [n1] }: Stage) {
  const authority = await TestAuthority.create();
  const Labels = { "weft.http.host": "a.test", "weft.http.port": "80", "weft.http.tls": "pem" };
  const { TaskTemplate } = webSpec(0);
  const Mode = { Replicated: { Replicas: 0 } };
  await create(cluster, random, { Name: "named", Labels, TaskTemplate, Mode });
  const notBeforeMs = Date.UTC(2030, 0);
  const { pem } = await authority.issue({ hosts: ["a.test"], notBeforeMs, lifeMs: DAY_MS });
  const store = () => cluster.ask(n1, "POST", "/secrets/create", { Name: "pem", Data: btoa(pem) });
  await proofs.after(store, n1, {
    'weft_host_certificate_start_timestamp_seconds{host="a.test"}': notBeforeMs / 1_000,
    'weft_host_certificate_expiry_timestamp_seconds{host="a.test"}': (notBeforeMs + DAY_MS) / 1_000,
  });
  await cluster.ask(n1, "DELETE", "/services/named");
}

async function schedule({ cluster, random, proofs, nodes: [n1] }: Stage) {
  await proofs.after(() => deployReport(cluster, random), n1, {
    'weft_job_overdue_seconds{service="report"}': "more",
    'weft_job_last_success_timestamp_seconds{service="report"}': "more",
  });
  await cluster.ask(n1, "DELETE", "/services/report");
}

async function scaling({ cluster, random, proofs, nodes: [n1] }: Stage) {
  const { Mode, TaskTemplate: task } = webSpec(1);
  const TaskTemplate = { ...task, Placement: { MaxReplicas: 1 } };
  await create(cluster, random, { Name: "busy", Labels: SCALED, Mode, TaskTemplate });
  await proofs.after(() => work(cluster, "busy", 2, 65_000), n1, {
    'weft_scale_last_change_timestamp_seconds{service="busy",reason="busy"}': "more",
    'weft_scale_last_change_replicas{service="busy",reason="busy"}': 2,
    'weft_scale_blocked{service="busy",reason="no-room"}': 1,
  });
  await cluster.ask(n1, "DELETE", "/services/busy");
}

async function divergedVolume({ cluster, random, proofs, nodes: [n1] }: Stage) {
  await choosePolicy(cluster, random, "leave");
  await create(cluster, random, { Name: "files1", ...KINDS.files(random) });
  await cluster.world.sleep(30_000);
  const { host } = cluster.programs.find(({ service }) => service === "files1") ?? assert.fail();
  const home = cluster.nodes.find((node) => node.host === host) ?? assert.fail();
  await proofs.after(() => setAvailability(cluster, random, home, "drain"), n1, {
    [`weft_volume_diverged_timestamp_seconds{service="files1",volume="files",node="${home.name}",use="last"}`]:
      "more",
  });
  await setAvailability(cluster, random, home, "active");
  await cluster.ask(n1, "DELETE", "/services/files1");
}

/** The simulation has no restic, so this writes the records of an earlier snapshot and of a failed check. */
async function snapshots({ cluster, proofs, nodes: [n1] }: Stage) {
  const { daemon, weft } = n1;
  const { store } = weft?.manager() ?? assert.fail();
  const write = () =>
    store.update((tx) => {
      const access = { repository: "/backups", password: "a", variables: {} };
      putSnapshotSettings(tx, { ...access, schedule: "@yearly", sinceMs: Date.now(), requests: 0 });
      putSnapshotResults(tx, { completeAtMs: 5_000, upkeepError: "a pack is damaged" });
    });
  await proofs.after(() => daemon?.call(write), n1, {
    weft_snapshot_problems: 1,
    weft_snapshot_last_success_timestamp_seconds: 5,
  });
  await cluster.ask(n1, "POST", "/weft/snapshots/disable");
}

async function fillingDisk({ proofs, nodes: [n1, n2] }: Stage) {
  const leave = (freeBytes: number) => () => {
    n2.engine.space = { path: "/data", totalBytes: 40e9, freeBytes };
  };
  await proofs.after(leave(5e8), n1, { 'weft_node_disk_low{node="n2",path="/data"}': 1 });
  await proofs.after(leave(9e9), n1, { 'weft_node_disk_low{node="n2",path="/data"}': 0 });
}

async function lostNode({ proofs, nodes: [n1, , n3] }: Stage) {
  await proofs.after(() => n3.powerOff(), n1, {
    'weft_nodes{state="down"}': 1,
    'weft_node_ready{node="n3"}': 0,
    'weft_gossip_members{state="dead"}': 1,
  });
  await proofs.after(() => n3.powerOn(), n1, { 'weft_node_ready{node="n3"}': 1 });
}

async function severalManagers({ cluster, random, proofs, nodes, mock }: Stage) {
  const [n1, n2, n3] = nodes;
  const promote = async () => {
    for (const { nodeID } of [n2, n3]) {
      await update<object>(cluster, random, `/nodes/${nodeID}`, (spec) => ({
        ...spec,
        Role: "manager",
      }));
    }
  };
  await proofs.after(promote, n3, { weft_store_comparisons_total: "more" });
  await proofs.after(() => n1.stopDaemon(), n2, { weft_manager_elections_total: "more" });
  n1.startDaemon();
  await cluster.world.sleep(30_000);
  const leader = cluster.leader as SimNode;
  await proofs.after(() => scale(cluster, random, "web1", 2), leader, {
    weft_store_commit_duration_seconds: "more",
    'weft_service_running_tasks{service="web1"}': 2,
  });
  const values = await Promise.all(nodes.map((node) => proofs.read(node)));
  const sum = (selector: string) => values.reduce((all, value) => all + value(selector), 0);
  const selectors = ["weft_service_desired_tasks", "weft_nodes", "weft_node_ready"];
  assert.deepEqual(selectors.map(sum), [2, 3, 3], "only the leader counts services and nodes");
  // The watch of one manager misses a new config.
  const events = Reflect.get(Keyspace.prototype, "events");
  const loseChange = async () => {
    const lossy = mock.method(
      Keyspace.prototype,
      "events",
      function (this: Keyspace, ...range: Parameters<typeof events>) {
        const all = events.apply(this, range);
        return currentProcess().host === n1.host ? all.filter(({ kv }) => !isConfig(kv)) : all;
      },
    );
    await cluster.ask(leader, "POST", "/configs/create", { Name: "lost", Data: btoa("text") });
    await cluster.world.sleep(1_000);
    lossy.mock.restore();
  };
  const isConfig = (kv?: { key: Uint8Array }) => Buffer.from(kv?.key ?? []).includes("config");
  await proofs.after(loseChange, n1, { weft_store_mismatches_total: 1 });
}
