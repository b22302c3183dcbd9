/** Runs rsync in a move's receiver. Only the programs' output passes through the managers. */
import { delay } from "../../base/clock.ts";
import { ConflictError, messageOf, UnavailableError } from "../../base/errors.ts";
import { bytesText } from "../../base/text/byte-size.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import type { TaskVolumeAnswer } from "../../daemon/api/relay/task-volumes.ts";
import {
  RSYNC_PORT,
  VOLUMES_PATH,
  type VolumeMoveAnswer,
} from "../../daemon/api/weft/volumes/move-answer.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { demultiplex } from "../../node/engine/docker/log-frames.ts";
import { decodeCreated } from "../../shared/docker/engine-objects.ts";
import { decoder, flag, object, optionalNumber } from "../../shared/docker/fields.ts";
import type { LeaseInit } from "./move-lease.ts";
import type { Copier } from "./move-volume.ts";
import { FileSizes, workingBytes } from "./needed-space.ts";

const SOURCE = `rsync://127.0.0.1:${RSYNC_PORT}/volumes`;
/** SELinux labels belong to the host. Any such filter replaces the default one for `system.*`. */
const RSYNC = [
  "rsync",
  "-aHAXS",
  "--numeric-ids",
  "--delete-before",
  "--filter=-x security.selinux",
  "--filter=-x system.*",
  "--info=progress2",
  "--no-inc-recursive",
  "--no-human-readable",
];
/** rsync's exit codes for files that could not be copied, and for files that were deleted meanwhile. */
const [INCOMPLETE, VANISHED] = [23, 24];
/** A file that shrinks while it is read makes a pass incomplete. The move fails after this many such passes. */
const ATTEMPTS_MAX = 5;
/** A new task's name and tunnel work within this time. */
const CONNECT_MS_MAX = 60_000;
/** The end of a program's output and the beginning of its errors are kept. */
const OUTPUT_LENGTH_MAX = 600;

const decodeExec = decoder(object({ Running: flag, ExitCode: optionalNumber }));

interface RsyncInit extends LeaseInit {
  readonly client: EngineClient;
}

export class RsyncCopier implements Copier {
  readonly #move: VolumeMoveAnswer;
  readonly #init: RsyncInit;
  readonly #paths: readonly string[];

  constructor(move: VolumeMoveAnswer, init: RsyncInit) {
    this.#move = move;
    this.#init = init;
    this.#paths = move.Volumes.map((name) => `${VOLUMES_PATH}/${name}`);
  }

  async check(): Promise<number> {
    const { Sender, Receiver, To } = this.#move;
    await this.#checkUsers("running");
    // du ends with 1 if a file vanishes.
    const sizeIn = async (task: string) =>
      1024 *
      Number(
        /^(\d+)\s+total$/m.exec(await this.#run(task, ["du", "-skc", ...this.#paths], [1]))?.[1] ??
          0,
      );
    const [size, copied] = await Promise.all([sizeIn(Sender), sizeIn(Receiver)]);
    const free =
      1024 *
      Number(/ (\d+) +\d+% /.exec(await this.#run(Receiver, ["df", "-Pk", ...this.#paths]))?.[1]);
    // A list of all files is long, and twice the size is always enough.
    const working = 2 * size <= free ? 0 : await this.#workingBytes();
    const needed = size - copied + working;
    if (needed > free) {
      const reason =
        working === 0 ? "" : `, of which ${bytesText(working)} are for rewriting changed files`;
      throw new ConflictError(
        `${To} has ${bytesText(free)} free, and the copy needs ${bytesText(needed)}${reason}`,
      );
    }
    await this.#connect();
    return size;
  }

  async #workingBytes(): Promise<number> {
    const { Sender, Receiver, Tasks } = this.#move;
    const sizesIn = async (task: string) => {
      const sizes = new FileSizes();
      await this.#run(task, ["du", "-ak", ...this.#paths], [1], (_end, added) => sizes.add(added));
      return sizes;
    };
    return workingBytes(await sizesIn(Sender), await sizesIn(Receiver), Tasks.length > 0);
  }

  /** The second pass takes the changes made during the first. It also finds lasting errors before any task stops. */
  async copyRunning(): Promise<void> {
    await this.#copy("copying", [], [INCOMPLETE, VANISHED]);
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#copy("copying changes", [], [VANISHED]);
        break;
      } catch (error) {
        if ((error as Error).cause !== INCOMPLETE || attempt === ATTEMPTS_MAX) throw error;
      }
    }
    await this.#checkUsers("running");
  }

  /** Sizes and times can hide a change, so this pass compares the content. */
  async copyStopped(): Promise<void> {
    await this.#checkUsers("stopped");
    await this.#copy("last copy", ["--checksum"], []);
    await this.#checkUsers("stopped");
  }

  async #copy(
    title: string,
    options: readonly string[],
    harmless: readonly number[],
  ): Promise<void> {
    const { Volumes, Receiver } = this.#move;
    const { progress } = this.#init;
    const sources = Volumes.map((name) => `${SOURCE}/${name}`);
    progress(`${title}: comparing files`);
    await this.#run(
      Receiver,
      [...RSYNC, ...options, ...sources, VOLUMES_PATH],
      harmless,
      (output) => {
        const [, bytes, percent] = [...output.matchAll(/\s(\d+) +(\d+%)/g)].at(-1) ?? [];
        if (bytes !== undefined) progress(`${title}: ${bytesText(Number(bytes))}, ${percent}`);
      },
    );
    await this.#run(Receiver, ["sync", "-f", ...this.#paths]);
  }

  async #connect(): Promise<void> {
    const { Receiver, From, To } = this.#move;
    const { clock, signal, progress } = this.#init;
    const untilMs = clock.monotonic() + CONNECT_MS_MAX;
    for (;;) {
      try {
        await this.#run(Receiver, ["rsync", "--list-only", `${SOURCE}/`]);
        return;
      } catch (error) {
        if (clock.monotonic() > untilMs)
          throw new UnavailableError(
            `${To} does not reach ${From} over an overlay network: run 'weft doctor' on both. ${messageOf(error)}`,
          );
        progress(`connecting ${To} to ${From}`);
        await delay(clock, "volume move", 500, signal);
      }
    }
  }

  /** The managers know neither a volume's options nor the containers that are no tasks. */
  async #checkUsers(tasks: "running" | "stopped"): Promise<void> {
    const { client, signal } = this.#init;
    for (const task of [this.#move.Sender, this.#move.Receiver]) {
      const volumes = (await client.call("GET", `/containers/${task}/volumes`, {
        signal,
      })) as readonly TaskVolumeAnswer[];
      for (const { Name, IsPlain, Users } of volumes) {
        const copy = `volume ${Name} on ${this.#nodeOf(task)}`;
        if (!IsPlain)
          throw new ConflictError(
            `${copy} has a driver or driver options, so its data cannot move`,
          );
        const user = Users.find(({ IsTask }) => !IsTask || tasks === "stopped");
        if (user !== undefined)
          throw new ConflictError(`container ${user.Name} uses ${copy}: stop it first`);
      }
    }
  }

  /** Resolves with the end of the program's output. */
  async #run(
    task: string,
    Cmd: readonly string[],
    harmless: readonly number[] = [],
    onOutput?: (end: string, added: string) => void,
  ): Promise<string> {
    const { client, signal } = this.#init;
    const body = { AttachStdout: true, AttachStderr: true, Cmd };
    const { Id } = decodeCreated(
      await client.call("POST", `/containers/${task}/exec`, { body, signal }),
    );
    let [output, errors] = ["", ""];
    const frames = demultiplex(
      await client.stream("POST", `/exec/${Id}/start`, { body: {}, signal }),
    );
    for await (const { stream, data } of frames) {
      const text = Buffer.from(data).toString();
      if (stream === "stderr") errors = (errors + text).slice(0, OUTPUT_LENGTH_MAX);
      else output = (output + text).slice(-OUTPUT_LENGTH_MAX);
      if (stream !== "stderr") onOutput?.(output, text);
    }
    const { Running, ExitCode } = decodeExec(
      await client.call("GET", `/exec/${Id}/json`, { signal }),
    );
    const program = `${Cmd[0]} on ${this.#nodeOf(task)}`;
    if (Running || ExitCode === undefined)
      throw new UnavailableError(`the connection to ${program} was cut`);
    if (ExitCode === 0 || harmless.includes(ExitCode)) return output;
    throw new UnavailableError(
      `${program} has failed with status ${ExitCode}: ${plainLine(errors || output, OUTPUT_LENGTH_MAX)}`,
      { cause: ExitCode },
    );
  }

  #nodeOf(task: string): string {
    return task === this.#move.Sender ? this.#move.From : this.#move.To;
  }
}
