/** The CPU time that `docker service logs` costs a host for each line. */
import { LabError } from "../../src/lab/errors.ts";
import type { Cluster } from "../control/cluster.ts";
import type { CPUTime } from "../starts/host-cpu.ts";

const SERVICE = "log";
const LINE =
  "203.0.113.9 - - GET /api/v1/items?page=2 HTTP/1.1 200 5120 Mozilla/5.0 (X11; Linux x86_64)";
const READS = 3;
const POLL_MS = 1_000;

/** The mean of all reads. The first one counts too, because users seldom read a log twice. */
export async function lineCost(
  cluster: Cluster,
  lines: number,
  readCPUTime: () => CPUTime,
): Promise<CPUTime> {
  const service = (...args: string[]) => cluster.docker(cluster.manager, ["service", ...args]);
  await service(
    ...["create", "--detach", "--no-resolve-image", "--name", SERVICE, "--stop-signal", "KILL"],
    ...[await cluster.imageID("busybox"), "sh", "-c"],
    `seq ${lines} | sed 's,$, ${LINE},'; exec sleep 100000`,
  );
  await cluster.untilRunningQuietly(1, SERVICE);
  const isWritten = async () =>
    (await service("logs", "--raw", "--tail", "1", SERVICE)).startsWith(`${lines} `);
  await cluster.until(isWritten, "the log's last line", POLL_MS);
  const before = readCPUTime();
  for (let read = 0; read < READS; read += 1) {
    const count = (await service("logs", SERVICE)).split(LINE).length - 1;
    if (count !== lines) throw new LabError(`${cluster.kind} sent ${count} of ${lines} lines`);
  }
  const after = readCPUTime();
  await service("rm", SERVICE);
  const each = (part: keyof CPUTime) => (after[part] - before[part]) / (READS * lines);
  return { wholeMs: each("wholeMs"), ownMs: each("ownMs") };
}
