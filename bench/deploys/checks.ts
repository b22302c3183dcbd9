/** Measures the time from a container's start to the deploy's end, with a health check that passes at once. */
import type { Engines } from "../../src/lab/engines.ts";
import { Lab } from "../../src/lab/lab.ts";
import { REGISTRY } from "../../src/lab/registry.ts";
import { FILE, Stopwatch } from "../commands/stopwatch.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import { engineVersionOf } from "../starts/engines.ts";

export interface CheckRound {
  readonly commandMs: number;
  readonly afterStartMs: number;
}

export interface CheckResult {
  readonly kind: ClusterKind;
  readonly engine: string;
  readonly first: CheckRound;
  readonly updates: readonly CheckRound[];
}

export async function measureChecks(
  kind: ClusterKind,
  engines: Engines,
  updateCount: number,
): Promise<CheckResult> {
  const registry = { images: ["busybox"] } as const;
  await using lab = await Lab.create({ hosts: 1, clients: 0, registry, engines });
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  const { manager } = cluster;
  const watch = new Stopwatch(lab, cluster);
  const rounds: CheckRound[] = [];
  for (let version = 0; version <= updateCount; version++) {
    watch.write(fileOf(version));
    let endedAt = 0;
    const { wallMs } = await watch.measure({
      command:
        kind === "Weft"
          ? `weft deploy -f ${FILE} --stack shop`
          : `docker stack deploy --detach=false -c ${FILE} shop`,
      prints: [1, kind === "Weft" ? /^ +shop_web +(create|change)/ : /^(Creat|Updat)ing service /],
      effect: async () => void (endedAt = Date.now()),
    });
    const id = await manager.engineOk(["ps", "--quiet", `--filter=label=version=${version}`]);
    const started = await manager.engineOk(["inspect", "--format={{.State.StartedAt}}", id.trim()]);
    rounds.push({ commandMs: wallMs, afterStartMs: endedAt - Date.parse(started.trim()) });
  }
  const [first, ...updates] = rounds as [CheckRound, ...CheckRound[]];
  return { kind, engine: await engineVersionOf(manager), first, updates };
}

function fileOf(version: number): string {
  const web = {
    image: `${REGISTRY}/busybox`,
    command: ["httpd", "-f"],
    stop_signal: "SIGKILL",
    ports: ["8080:80"],
    labels: { version: `${version}` },
    healthcheck: { test: ["CMD", "true"], interval: "10s", start_period: "1m" },
  };
  return JSON.stringify({ services: { web } });
}
