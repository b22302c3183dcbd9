/** `weft volume move` */

import { systemClock } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { IDENTITY_NAME, type MovableAnswer } from "../../../daemon/api/weft/volumes/move-answer.ts";
import { EngineClient } from "../../../node/engine/docker/engine-client.ts";
import { placeholderCertificate } from "../../../node/proxy/placeholder-certificate.ts";
import { type MoveInit, moveVolume } from "../../volume-move/move-volume.ts";
import { RsyncCopier } from "../../volume-move/rsync-copier.ts";
import { rsyncImage } from "../../volume-move/rsync-image.ts";
import { askDaemon } from "../ask-daemon.ts";
import { findManagerSocket, socketPathOf } from "../connection/find-daemon.ts";
import { UsageError } from "../usage-error.ts";

/** Without a terminal, the progress gets a line this often. */
const PROGRESS_LINE_MS = 10_000;

interface MoveOptions {
  readonly host: string | undefined;
  readonly from: string | undefined;
  readonly image: string | undefined;
}

/** Resolves with the exit status. The failure of one volume does not keep the others from moving. */
export async function runMove(operands: readonly string[], options: MoveOptions): Promise<number> {
  // The image of the move is built from the programs of this host.
  const host = await findManagerSocket(options.host);
  const { volumes, problems = [] } = await volumesOf(operands, { ...options, host });
  const status = volumes.length === 0 ? 0 : await moveAll(volumes, operands, { ...options, host });
  for (const problem of problems) print(`weft volume move: ${plainText(problem)}`, process.stderr);
  return problems.length > 0 ? 1 : status;
}

async function moveAll(
  volumes: readonly string[],
  operands: readonly string[],
  { host, from: From, image }: MoveOptions & { readonly host: string },
): Promise<number> {
  const client = new EngineClient({ socketPath: socketPathOf(host) });
  using cleanup = new DisposableStack();
  cleanup.defer(() => client.close());
  const Pin = image === undefined ? await rsyncImage(client) : undefined;
  // Nodes look a name up in a registry, but never an ID.
  const request = { From, To: operands.at(-1), Image: image ?? Pin?.id ?? "", Pin };
  const base = { client, clock: systemClock, signal: interruption(), progress: progressLine() };
  const init: MoveInit = {
    ...base,
    print,
    copierOf: (move, signal) => new RsyncCopier(move, { ...base, signal }),
  };
  let status = 0;
  for (const Volume of volumes) {
    if (base.signal.aborted) return 1;
    try {
      const Identity = await placeholderCertificate(IDENTITY_NAME);
      await moveVolume({ ...request, Volume, Identity }, init);
    } catch (error) {
      print(`weft volume move: ${messageOf(error)}`, process.stderr);
      status = 1;
    }
  }
  return status;
}

/** One volume of each group that has to move, and the data that cannot. */
async function volumesOf(
  operands: readonly string[],
  { host, from }: MoveOptions,
): Promise<{ volumes: readonly string[]; problems?: readonly string[] }> {
  if (operands.length > 2 || operands.includes("") || (operands.length < 2 && !from))
    throw new UsageError(
      "expected a volume and a node, as in 'move shop_data n3', or 'move --from n2'",
    );
  if (operands.length === 2) {
    // Fails on a worker before the image is built.
    await askDaemon(host, "/weft/volumes");
    return { volumes: operands.slice(0, 1) };
  }
  const path = `/weft/volumes/movable?node=${encodeURIComponent(from ?? "")}`;
  const {
    Groups,
    Others,
    Problems: problems = [],
  } = (await askDaemon(host, path)) as MovableAnswer;
  if (Others.length > 0)
    print(`These volumes stay on ${from}, because no task follows them: ${Others.join(", ")}`);
  if (Groups.length + problems.length === 0) print(`${from} has no volume to move.`);
  return { volumes: Groups.flatMap((group) => group.slice(0, 1)).sort(), problems };
}

/** A second signal ends the process. */
function interruption(): AbortSignal {
  const controller = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"])
    process.once(name, () => controller.abort(new Error("interrupted")));
  return controller.signal;
}

const CLEAR_LINE = "\r\u001b[K";

function print(line: string, stream: NodeJS.WriteStream = process.stdout): void {
  if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
  stream.write(`${line}\n`);
}

function progressLine(): (text: string) => void {
  if (process.stderr.isTTY) return (text) => void process.stderr.write(`${CLEAR_LINE}  ${text}`);
  let shownMs = performance.now();
  return (text) => {
    if (performance.now() - shownMs < PROGRESS_LINE_MS) return;
    shownMs = performance.now();
    print(`  ${text}`, process.stderr);
  };
}
