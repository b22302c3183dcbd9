/**
 * Explains why `docker cp` fails from an ended task with secrets or configs. The Engine mounts them for each copy, and
 * reports a deleted one as if the copied file were missing.
 */
import { stat } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { hostname } from "node:os";
import { posix } from "node:path";
import { ConflictError } from "../../../base/errors.ts";
import { command, commandLine } from "../../../base/text/shell-command.ts";
import { SECRETS_DIRECTORY } from "../../../shared/cluster/tasks/secrets-directory.ts";
import { decodeContainer } from "../../../shared/docker/engine-objects.ts";
import { SHORT_ID_LENGTH } from "../../../shared/docker/id-prefixes.ts";
import { type EngineProxy, jsonOf } from "../engine/engine-proxy.ts";
import type { Operation } from "./operations.ts";

/** The operation names a container of this host. A copy into it passes, because an ended task never runs again. */
export async function refuseCopyOfEnded(
  engine: EngineProxy,
  { method }: Pick<IncomingMessage, "method">,
  operation: Operation,
): Promise<void> {
  if (method !== "GET" || operation.path !== "/containers/:id/archive") return;
  const answer = await engine.get(`/containers/${encodeURIComponent(operation.id)}/json`);
  if (answer.status !== 200) return;
  const { Id = "", State, Mounts } = decodeContainer(jsonOf(answer));
  const files = Mounts.filter(({ Source }) => Source.startsWith(`${SECRETS_DIRECTORY}/`));
  const areThere = await Promise.all(files.map(({ Source }) => isFile(Source)));
  if (State.Running || areThere.every(Boolean)) return;
  const id = Id.slice(0, SHORT_ID_LENGTH);
  const path = new URLSearchParams(operation.query).get("path") ?? "";
  const member = posix.resolve("/", path).slice(1);
  const exported = `'${commandLine("docker", "export", id)} | ${commandLine("tar", "-x", ...(member ? ["--", member] : []))}'`;
  const mounted = command("docker", "run", "--rm", "-it", "--volumes-from", id, "busybox");
  throw new ConflictError(
    `the task has ended, so its secrets and configs are deleted, and Docker cannot open the container without them. Its other files are still there. On ${hostname()}, ${exported} copies them, and ${mounted} shows those in volumes`,
  );
}

/** `--volumes-from` makes a directory in place of a deleted file. */
async function isFile(path: string): Promise<boolean> {
  return (await stat(path).catch(() => undefined))?.isFile() === true;
}
