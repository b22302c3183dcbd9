/** `/weft/volumes/rm`: deletes one node's copy of a volume. */
import { delay } from "../../../../base/clock.ts";
import { ConflictError, messageOf, NotFoundError, WeftError } from "../../../../base/errors.ts";
import { nodeName } from "../../../../manager/causes/words.ts";
import { whyCopyStays } from "../../../../manager/local-volumes/deletions.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { nodeStateOf } from "../../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../../shared/cluster/objects.ts";
import { hasVolume } from "../../../../shared/cluster/volumes/local-volumes.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { StackVolume } from "../stacks/removal-answers.ts";

/** The time that the answer waits for the node's next report, so that the next command does not see the volume. */
const REPORT_MS_MAX = 5_000;
const POLL_MS = 50;
/** A stack's name that no volume has in its label. */
const NO_STACK = "/";

/** Makes the checks of a deletion, before the command asks its user. */
export async function getVolumeDeletion(call: ApiCall): Promise<Answer> {
  const { node, volume } = checkedCopy(call);
  const requests = requireLeader(call.context).nodeVolumes();
  const listed = await requests.list(node, NO_STACK, [volume]).catch(refusal(volume, node));
  const found = listed.find(({ name }) => name === volume);
  if (found === undefined)
    throw new NotFoundError(`${nodeName(node)} has no volume '${volume}': see 'weft volume ls'`);
  const body: StackVolume = {
    Name: volume,
    NodeID: node.id,
    Hostname: nodeName(node),
    ...(found.hasDevice && { HasDevice: true }),
  };
  return { status: 200, body };
}

export async function postVolumeDeletion(call: ApiCall): Promise<Answer> {
  const { node, volume } = checkedCopy(call);
  const { store, nodeVolumes } = requireLeader(call.context);
  await nodeVolumes().delete(node, volume).catch(refusal(volume, node));
  const { clock } = call.context;
  const deadline = clock.monotonic() + REPORT_MS_MAX;
  const isListed = (present: Node | undefined) => present && hasVolume(present, volume);
  while (isListed(store.view().get("node", node.id)) && clock.monotonic() < deadline)
    await delay(clock, "deleted volume", POLL_MS);
  return { status: 200, body: {} };
}

function checkedCopy({ context, query }: ApiCall): {
  readonly node: Node;
  readonly volume: string;
} {
  const snapshot = requireLeader(context).store.view();
  const [volume, node] = [query.get("volume") ?? "", namedNode(snapshot, query.get("node") ?? "")];
  const reason = whyCopyStays(snapshot, volume, node);
  if (reason !== undefined) refusal(volume, node)(new ConflictError(reason));
  return { node, volume };
}

/** Finds the node of a deletion. A deletion takes no prefix of an ID. A host that has joined again has two nodes of one name. */
function namedNode(snapshot: Snapshot, name: string): Node {
  const named = snapshot
    .list("node")
    .filter(
      (node) => [node.id, nodeName(node)].includes(name) && nodeStateOf(node).kind !== "left",
    );
  const ready = named.filter((node) => nodeStateOf(node).kind === "ready");
  if (ready.length > 1) throw new ConflictError(`several nodes have the name ${name}: name an ID`);
  const node = ready[0] ?? named[0];
  if (node === undefined) throw new NotFoundError(`node ${name} not found: see 'weft volume ls'`);
  return node;
}

function refusal(volume: string, node: Node): (cause: unknown) => never {
  return (cause) => {
    if (!(cause instanceof WeftError)) throw cause;
    throw new ConflictError(`${volume} on ${nodeName(node)} is not deleted: ${messageOf(cause)}`, {
      cause,
    });
  };
}
