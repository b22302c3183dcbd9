/** Prometheus' own `promtool` evaluates the alerts of docs/operate/alerts.yml. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, test } from "node:test";
import { DOCUMENTED, partsOf } from "../../support/metric-proofs.ts";

const skip = spawnSync("promtool", ["--version"]).error ? "promtool is missing" : false;
const RULES = readFileSync(new URL("../../../docs/operate/alerts.yml", import.meta.url), "utf8");
const DAY_S = 86_400;

/** Series have a value for each minute from 0 to 20, in promtool's notation. Their instance is n1 by default. */
interface Situation {
  readonly series: Readonly<Record<string, string | number>>;
  /** The alerts that fire in minute 20, with their labels. No others may. */
  readonly firing: readonly string[];
  /** The only alert's labels and texts. */
  readonly notice?: { readonly exp_labels: object; readonly exp_annotations: object };
}

const SITUATIONS: Readonly<Record<string, Situation>> = {
  "services that are well, or have no tasks on purpose": {
    series: {
      ...service("web", 2, "healthy"),
      ...service("periodic", 0, "healthy"),
      'weft_service_restarts{service="periodic"}': "0+1x20",
      ...service("job", 0, "complete"),
      ...service("spare", 0, "stopped"),
      ...service("imported", 0, "held"),
      'weft_node_ready{node="n2",node_id="b"}': 1,
      'weft_peer_problems{kind="tunnel"}': 0,
      weft_session_up: 1,
      weft_port_problems: 0,
    },
    firing: [],
  },
  "a snapshot fails": {
    series: { weft_snapshot_problems: "0x10 1x9" },
    firing: ["WeftSnapshotFails"],
  },
  "short events": {
    series: {
      ...service("web", "1x18 0 0", "updating"),
      'weft_service_restarts{service="web"}': "7x15 8x4",
      'weft_service_problems{service="web",kind="crash",severity="warning"}': "_x16 1x4",
      'weft_node_ready{node="n2",node_id="b"}': "1x19 0",
      weft_apply_failures_total: "0x15 1x4",
      weft_manager_elections_total: "0x10 2x9",
    },
    firing: [],
  },
  "a service stays down while another manager is elected": {
    series: {
      'weft_service_running_tasks{service="web"}': "0x19 stale",
      'weft_service_running_tasks{service="web",instance="n2"}': "_x19 0 0",
    },
    firing: ['WeftServiceDown service="web"'],
  },
  "a crash loop, whose task is up most of the time": {
    series: {
      ...service("web", 1, "warning"),
      'weft_service_restarts{service="web"}': "0+1x20",
      'weft_service_problems{service="web",kind="crash",severity="warning"}': 1,
    },
    firing: ['WeftCrashLoop service="web"'],
  },
  "a wrong target port": {
    series: {
      ...service("web", 2, "failing"),
      'weft_service_problems{service="web",kind="no-listener",severity="failing"}': 1,
    },
    firing: ['WeftServiceFailing service="web",kind="no-listener"'],
  },
  "a database on an empty volume": {
    series: {
      ...service("db", 1, "warning"),
      'weft_service_problems{service="db",kind="data-elsewhere",severity="warning"}': 1,
      'weft_volume_diverged_timestamp_seconds{service="db",volume="data",node="n2",use="last"}': 60,
      'weft_volume_diverged_timestamp_seconds{service="db",volume="data",node="n3",use="first"}': 120,
    },
    firing: ['WeftDataElsewhere service="db"'],
    notice: {
      exp_labels: { service: "db" },
      exp_annotations: {
        summary: "db runs without its data. 'weft why' says where the data is.",
        description:
          "data on n2: last use at 1970-01-01 00:01:00 +0000 UTC. data on n3: first use at 1970-01-01 00:02:00 +0000 UTC. ",
      },
    },
  },
  "scheduled jobs that wait, run, or have not succeeded for hours": {
    series: {
      'weft_job_overdue_seconds{service="weekly"}': 0,
      'weft_job_overdue_seconds{service="running"}': "0+60x20",
      'weft_job_overdue_seconds{service="backup"}': "7000+60x20",
    },
    firing: ['WeftJobOverdue service="backup"'],
  },
  "a host name that has answered only 5xx for five minutes": {
    series: {
      'weft_service_problems{service="web",kind="server-errors",severity="failing"}': "_x15 1x5",
    },
    firing: ['WeftServerErrors service="web"'],
  },
  "two disks of a node fill, and another node's disk is low for a moment": {
    series: {
      'weft_node_disk_low{node="n2",node_id="b",path="/var/lib/docker"}': 1,
      'weft_node_disk_low{node="n2",node_id="b",path="/var/lib/containerd"}': 1,
      'weft_node_disk_low{node="n3",node_id="c",path="/var/lib/docker"}': "_x19 1 1",
    },
    firing: [
      'WeftDiskLow node="n2",path="/var/lib/docker"',
      'WeftDiskLow node="n2",path="/var/lib/containerd"',
    ],
  },
  "a dead node": {
    series: { 'weft_node_ready{node="n2",node_id="b"}': "1x10 0x9", 'up{instance="n2"}': 0 },
    firing: ['WeftNodeDown node="n2",node_id="b"', 'WeftDaemonDown job="weft",instance="n2"'],
  },
  "the only manager is dead": {
    series: { weft_manager_leader: "1x10 stale", 'weft_session_up{instance="n2"}': 0 },
    firing: ["WeftNoLeader", 'WeftDaemonDown job="weft",instance="n2"'],
  },
  "a closed tunnel, which both ends report": {
    series: {
      'weft_peer_problems{kind="tunnel"}': 1,
      'weft_peer_problems{kind="tunnel",instance="n2"}': 1,
    },
    firing: ['WeftTunnelClosed kind="tunnel"'],
  },
  "certificates just before their renewal": {
    series: { ...certificate("node", 72, 18), ...certificate("root", 7_200, 90) },
    firing: [],
  },
  "a certificate that lasts a day": { series: certificate("node", 0.5, 0.5), firing: [] },
  "certificates that were not renewed": {
    series: { ...certificate("node", 80, 10), ...certificate("root", 7_200, 59) },
    firing: [
      'WeftCertificateExpires certificate="node",job="weft",instance="n1"',
      "WeftRootExpires",
    ],
  },
  "a host with many faults": {
    series: {
      weft_manager_elections_total: "0+1x20",
      weft_port_problems: 1,
      weft_apply_failures_total: "0+2x20",
      weft_audit_repairs_total: "0x18 1 1",
    },
    firing: [
      "WeftFrequentElections",
      'WeftPortConflict job="weft",instance="n1"',
      'WeftKernelRefuses job="weft",instance="n1"',
      'WeftRulesChanged job="weft",instance="n1"',
    ],
  },
  "certificates of host names near their end": {
    series: {
      ...hostCertificate("late.test", 77, 13),
      ...hostCertificate("renewing.test", 61, 29),
      ...hostCertificate("short.test", 3, 3),
      ...hostCertificate("yearly.test", 340, 25),
    },
    firing: ['WeftHostCertificateExpires host="late.test",job="weft",instance="n1"'],
  },
};

describe("the manual's alerts", { skip }, () => {
  for (const [name, situation] of Object.entries(SITUATIONS)) test(name, () => check(situation));

  test("each alert fires in some situation", () => {
    const firing = Object.values(SITUATIONS).flatMap((situation) => situation.firing);
    assert.deepEqual(
      new Set(firing.map((alert) => alert.split(" ", 1)[0])),
      new Set(Array.from(RULES.matchAll(/- alert: (\w+)/g), ([, name]) => name)),
    );
  });
});

function check({ series, firing, notice }: Situation): void {
  const input = Object.entries({ weft_manager_leader: 1, ...series }).map(([selector, values]) => ({
    series: scraped(selector),
    values: typeof values === "number" ? `${values}x20` : values,
  }));
  const samples = firing.map((alert) => {
    const [name, labels = ""] = alert.split(" ");
    return { labels: `ALERTS{alertname="${name}",alertstate="firing",${labels}}`, value: 1 };
  });
  const query = { expr: 'ALERTS{alertstate="firing"}', eval_time: "20m", exp_samples: samples };
  const alertname = firing[0]?.split(" ")[0];
  const texts = notice && [{ eval_time: "20m", alertname, exp_alerts: [notice] }];
  const tests = [
    { interval: "1m", input_series: input, promql_expr_test: [query], alert_rule_test: texts },
  ];
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-alerts-"));
  const { path: cwd } = directory;
  writeFileSync(join(cwd, "rules.yml"), RULES);
  writeFileSync(join(cwd, "test.yml"), JSON.stringify({ rule_files: ["rules.yml"], tests }));
  const result = spawnSync("promtool", ["test", "rules", "test.yml"], { cwd, encoding: "utf8" });
  assert.equal(result.status, 0, result.stdout + result.stderr);
}

/** The series as Prometheus stores it. The daemon must have its name and labels. */
function scraped(selector: string): string {
  const { name, labels } = partsOf(selector);
  const own = labels.filter((label) => !label.startsWith("instance="));
  const names = own.map((label) => label.split("=", 1)[0]);
  if (name !== "up") assert.deepEqual(names, DOCUMENTED.get(name)?.labels, selector);
  const instance = labels.find((label) => !own.includes(label)) ?? 'instance="n1"';
  return `${name}{${[...own, 'job="weft"', instance].join(",")}}`;
}

function service(name: string, running: string | number, condition: string): Situation["series"] {
  return {
    [`weft_service_running_tasks{service="${name}"}`]: running,
    [`weft_service_condition{service="${name}",condition="${condition}"}`]: 1,
  };
}

/** promtool's time begins at 0. */
function certificate(name: string, daysOld: number, daysLeft: number): Situation["series"] {
  return {
    [`weft_certificate_start_timestamp_seconds{certificate="${name}"}`]: -daysOld * DAY_S,
    [`weft_certificate_expiry_timestamp_seconds{certificate="${name}"}`]: daysLeft * DAY_S,
  };
}

function hostCertificate(host: string, daysOld: number, daysLeft: number): Situation["series"] {
  return {
    [`weft_host_certificate_start_timestamp_seconds{host="${host}"}`]: -daysOld * DAY_S,
    [`weft_host_certificate_expiry_timestamp_seconds{host="${host}"}`]: daysLeft * DAY_S,
  };
}
