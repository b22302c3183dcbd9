/**
 * Reads secrets out of a Docker Swarm. Its API never returns their data, so a task mounts them, and `cat` in that task writes
 * them to the API's own stream. They reach no file and no log.
 */
import { type Clock, delay } from "../../base/clock.ts";
import { recordOf } from "../../base/data/decode.ts";
import { SystemError, UnavailableError } from "../../base/errors.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { demultiplex } from "../../node/engine/docker/log-frames.ts";
import { decodeCreated } from "../../shared/docker/engine-objects.ts";
import { decodeTasks, type SwarmSecret } from "../../shared/docker/swarm-objects.ts";
import { READER, readInfo } from "./swarm-snapshot.ts";

/** The number of secrets that one task mounts. The node keeps them in memory. */
const SECRETS_MAX = 50;
const START_MS_MAX = 60_000;
const POLL_MS = 200;

export interface SecretReaderInit {
  readonly client: EngineClient;
  readonly clock: Clock;
  /** An image with `cat` and `sleep` that the old manager has or can pull. */
  readonly image: string;
  readonly signal: AbortSignal;
}

/** Yields each secret with its data. The reading service is removed in any case. */
export async function* readSecrets(
  secrets: readonly SwarmSecret[],
  init: SecretReaderInit,
): AsyncIterable<readonly [secret: SwarmSecret, data: Buffer]> {
  await removeReader(init.client);
  for (let at = 0; at < secrets.length; at += SECRETS_MAX) {
    const some = secrets.slice(at, at + SECRETS_MAX);
    try {
      const container = await startReader(some, init);
      for (const secret of some) yield [secret, await readOne(init.client, container, secret)];
    } finally {
      await removeReader(init.client);
    }
  }
}

/** Removes the reading service, also if an interrupted copy has left it. */
async function removeReader(client: EngineClient): Promise<void> {
  await client.call("DELETE", `/services/${READER}`, { harmless: [404] });
}

async function startReader(
  secrets: readonly SwarmSecret[],
  init: SecretReaderInit,
): Promise<string> {
  const { client, clock, image, signal } = init;
  const { Swarm } = await readInfo(client);
  const mounted = secrets.map((secret) => ({
    SecretID: secret.ID,
    SecretName: secret.Spec.Name,
    // The file is named by the ID, because a secret's name may not be valid as a file name.
    File: { Name: secret.ID, UID: "0", GID: "0", Mode: 0o400 },
  }));
  const container = { Image: image, Command: ["sleep", "600"], User: "0", Secrets: mounted };
  const body = {
    Name: READER,
    Mode: { Replicated: { Replicas: 1 } },
    TaskTemplate: {
      ContainerSpec: container,
      Placement: { Constraints: [`node.id==${Swarm.NodeID}`] },
      RestartPolicy: { Condition: "none" },
      LogDriver: { Name: "none" },
    },
  };
  await client.call("POST", "/services/create", { body });
  const until = clock.monotonic() + START_MS_MAX;
  const query = { filters: JSON.stringify({ service: [READER] }) };
  for (;;) {
    signal.throwIfAborted();
    const status = decodeTasks(await client.call("GET", "/tasks", { query }))[0]?.Status;
    const id = status?.ContainerStatus.ContainerID;
    if (status?.State === "running" && id !== undefined) return id;
    const problem = status?.Err;
    if (problem !== undefined || clock.monotonic() > until) {
      throw new UnavailableError(
        `secrets cannot be read on the old manager: ${problem ?? "the reading task does not start"}. ` +
          "The manager must be active ('docker node update --availability active'), and have an image with cat (--reader-image)",
      );
    }
    await delay(clock, "secret reader", POLL_MS, signal);
  }
}

async function readOne(
  client: EngineClient,
  container: string,
  secret: SwarmSecret,
): Promise<Buffer> {
  const command = { AttachStdout: true, AttachStderr: true, User: "0" };
  const Cmd = ["cat", `/run/secrets/${secret.ID}`];
  const made = await client.call("POST", `/containers/${container}/exec`, {
    body: { ...command, Cmd },
  });
  const id = decodeCreated(made).Id;
  const body = { Detach: false, Tty: false };
  const chunks: Buffer[] = [];
  for await (const frame of demultiplex(
    await client.stream("POST", `/exec/${id}/start`, { body }),
  )) {
    if (frame.stream === "stdout") chunks.push(Buffer.from(frame.data));
  }
  const { ExitCode } = recordOf(await client.call("GET", `/exec/${id}/json`));
  if (ExitCode !== 0)
    throw new SystemError(`secret ${secret.Spec.Name} cannot be read: is cat in the image?`);
  return Buffer.concat(chunks);
}
