/** Checks the version of the program that --etcd names. */
import { createReadStream, existsSync } from "node:fs";
import { join } from "node:path";
import { messageOf, SystemError } from "../../base/errors.ts";
import { runProgram } from "../../base/process/program.ts";
import { findEtcd } from "./etcd-program.ts";

/** Members of other series form no cluster with Weft's own, or convert the data so that it cannot read them. */
const SERIES = "3.5";
/** Earlier releases lose events of a watch. */
const PATCH_MIN = 16;
const VERSION_MS_MAX = 30_000;
const SUITABLE = `${SERIES}.${PATCH_MIN} or a later ${SERIES}`;

/**
 * Throws if the program is missing or unsuitable. A refusal would cost a cluster that already runs it its
 * quorum. So a program of the series that wrote `dataDir` stays in use, and the result is a warning.
 */
export async function checkEtcd(
  given: string | undefined,
  dataDir?: string,
): Promise<string | undefined> {
  const program = findEtcd(given);
  if (given === undefined) return undefined;
  const { series, patch } = await versionOf(program);
  if (series === SERIES && patch >= PATCH_MIN) return undefined;
  const problem = `${program} is etcd ${series}.${patch}, and several managers need ${SUITABLE}`;
  const fix =
    "name such a program with --etcd, or leave the option out to use that of Weft's package";
  const change = `. If managers run ${series} already, first demote all but one, and wait until its etcd has ended`;
  const text = `${problem}: ${fix}${series === SERIES ? "" : change}`;
  if (dataDir !== undefined && (await seriesOfData(dataDir)) === series) return text;
  throw new SystemError(text);
}

async function versionOf(program: string) {
  const init = { deadlineMs: VERSION_MS_MAX };
  const { stdout, stderr } = await runProgram(program, ["--version"], init).catch(
    (error: unknown) => ({ stdout: "", stderr: messageOf(error) }),
  );
  const [, series, patch] = /^etcd Version: (\d{1,3}\.\d{1,3})\.(\d{1,3})/m.exec(stdout) ?? [];
  if (series !== undefined) return { series, patch: Number(patch) };
  const [line = ""] = `${stdout}${stderr}`.split("\n", 1);
  throw new SystemError(
    `${program} is no etcd, because --version prints ${JSON.stringify(line.slice(0, 200))}: name etcd ${SUITABLE} with --etcd`,
  );
}

/** etcd's database has the key `clusterVersion` and its value side by side. Free pages may have earlier values. */
async function seriesOfData(dataDir: string): Promise<string | undefined> {
  const path = join(dataDir, "member", "snap", "db");
  if (!existsSync(path)) return undefined;
  let minor = -1;
  let tail = "";
  for await (const chunk of createReadStream(path, "latin1")) {
    const text = `${tail}${String(chunk)}`;
    for (const [, found] of text.matchAll(/clusterVersion3\.(\d{1,2})\.0/g)) {
      minor = Math.max(minor, Number(found));
    }
    tail = text.slice(-32);
  }
  return minor < 0 ? undefined : `3.${minor}`;
}
