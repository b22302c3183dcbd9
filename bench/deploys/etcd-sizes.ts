/** Measures etcd on two managers while a project with the largest allowed directory is deployed again and again. */
import { randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { REGISTRY } from "../../src/lab/registry.ts";
import { FILE, Stopwatch } from "../commands/stopwatch.ts";
import { Cluster } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";

/** Random data cannot be compressed. */
const FILE_BYTES = 10_000_000;
const DATA_DIR = "/var/lib/weft/store/etcd/member";

interface EtcdSize {
  /** Without the database's pages in the page cache. */
  readonly memoryBytes: number;
  readonly databaseBytes: number;
  readonly logBytes: number;
}

export interface EtcdResult {
  readonly files: "changed" | "unchanged";
  readonly deploys: number;
  /** Of each manager after each deploy. */
  readonly sizes: readonly EtcdSize[];
}

export async function measureEtcd(deploys: number, progress: Progress): Promise<EtcdResult[]> {
  progress.part("Deploys: etcd on two managers");
  await using lab = await Lab.create({ hosts: 2, clients: 0, registry: { images: ["busybox"] } });
  const cluster = new Cluster("Weft", lab.hosts);
  await cluster.form("manager");
  const watch = new Stopwatch(lab, cluster);
  const html = cluster.manager.path(join(dirname(FILE), "html"));
  mkdirSync(html);
  const results: EtcdResult[] = [];
  for (const files of ["changed", "unchanged"] as const) {
    const sizes: EtcdSize[] = [];
    for (let round = 1; round <= deploys; round++) {
      progress.step(`${files} files: ${round} of ${deploys}`);
      if (files === "changed") writeFileSync(join(html, "picture"), randomBytes(FILE_BYTES));
      watch.write(fileOf(`${files} ${round}`));
      const command = `weft deploy -f ${FILE} --stack shop`;
      await watch.measure({ command, prints: [1, /^ +shop_web +(create|change)/] });
      sizes.push(...(await Promise.all(lab.hosts.map(sizeOn))));
    }
    results.push({ files, deploys, sizes });
  }
  return results;
}

/** Without tasks, a deploy ends right after its write. */
function fileOf(version: string): string {
  const web = {
    image: `${REGISTRY}/busybox`,
    environment: { VERSION: version },
    volumes: ["./html:/html:ro"],
    deploy: { replicas: 0 },
  };
  return JSON.stringify({ services: { web } });
}

async function sizeOn(host: Host): Promise<EtcdSize> {
  const script = `grep RssAnon /proc/$(pidof etcd)/status && cd ${DATA_DIR} && du -sk snap wal`;
  const kibibytes = (await host.execOk(["sh", "-c", script])).match(/\d+/g) ?? [];
  const [memoryBytes = Number.NaN, databaseBytes = Number.NaN, logBytes = Number.NaN] =
    kibibytes.map((text) => Number(text) * 1_024);
  return { memoryBytes, databaseBytes, logBytes };
}
