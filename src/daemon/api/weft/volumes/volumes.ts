/** `/weft/volumes`: the nodes' local volumes. Docker's own `/volumes` lists those of one Engine. */

import { defined, present } from "../../../../base/data/defined.ts";
import { ConflictError, NotFoundError } from "../../../../base/errors.ts";
import { shortList } from "../../../../base/text/short-list.ts";
import { nodeName, slotName } from "../../../../manager/causes/words.ts";
import { copyOn, divergedCopiesOf, isUnusable } from "../../../../manager/local-volumes/copies.ts";
import { lossesOn } from "../../../../manager/local-volumes/losses.ts";
import {
  forgetCopies,
  forgetLeftCopies,
  isCopyInUse,
} from "../../../../manager/local-volumes/volume-choices.ts";
import { acceptLoss } from "../../../../manager/local-volumes/volume-claim-writes.ts";
import {
  claimantOf,
  leftCopiesOf,
  locationOf,
  placedClaims,
} from "../../../../manager/local-volumes/volume-claims.ts";
import type { Snapshot, Transaction } from "../../../../manager/store/store.ts";
import { returnToUsableCopy } from "../../../../manager/volume-moves/move-writes.ts";
import type { VolumePlace } from "../../../../shared/cluster/objects.ts";
import { hasEnded } from "../../../../shared/cluster/tasks/task-lifecycle.ts";
import { nounOf } from "../../../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  hasFiles,
  hasVolume,
  isSharedOn,
  listedOn,
} from "../../../../shared/cluster/volumes/local-volumes.ts";
import { type Answer, type ApiCall, boolParam } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { VolumeChoiceAnswer, VolumeCopyAnswer, VolumesAnswer } from "./volumes-answer.ts";

/** One fact about a copy. */
interface Mention {
  readonly volume: string;
  readonly place: VolumePlace;
  readonly user?: string;
}

export function listLocalVolumes({ context }: ApiCall): Answer {
  const snapshot = requireManager(context).store.view();
  const copies = Map.groupBy(mentionsIn(snapshot), (it) => `${it.place.nodeID} ${it.volume}`);
  const body: VolumesAnswer = {
    Volumes: Array.from(copies.values(), (mentions) => encodeCopy(snapshot, mentions)).sort(
      (a, b) => a.Name.localeCompare(b.Name) || a.Hostname.localeCompare(b.Hostname),
    ),
    Unlisted: snapshot
      .list("node")
      .filter(
        ({ description }) => description?.localVolumes === undefined || description.otherVolumes,
      )
      .map(nodeName)
      .sort(),
    Anonymous: anonymousPaths(snapshot),
  };
  return { status: 200, body };
}

function anonymousPaths(snapshot: Snapshot): Readonly<Record<string, readonly string[]>> {
  const found = snapshot.list("task").filter(({ status }) => status?.findings?.imageVolume);
  return Object.fromEntries(
    Array.from(
      Map.groupBy(found, ({ serviceAnnotations }) => serviceAnnotations.name),
      ([name, tasks]) => [
        name,
        [...new Set(tasks.flatMap(({ status }) => status.findings?.imageVolume ?? []))],
      ],
    ),
  );
}

function mentionsIn(snapshot: Snapshot): readonly Mention[] {
  const ofNodes = snapshot.list("node").flatMap((node) => {
    const place = locationOf(node);
    const listed = listedOn(node).map((volume) => ({ volume, place }));
    const used = snapshot
      .tasksOfNode(node.id)
      .filter((task) => !hasEnded(task))
      .flatMap((task) =>
        directoriesOn(node, task)
          .filter((volume) => hasVolume(node, volume) !== false)
          .map((volume) => ({ volume, place, user: slotName(task) })),
      );
    return [
      ...listed,
      ...used,
      ...lossesOn(snapshot, node).map(({ volume }) => ({ volume, place })),
    ];
  });
  const ofClaims = placedClaims(snapshot).flatMap(({ claim, place }) =>
    [place, ...leftCopiesOf(claim)].map((each) => ({ volume: claim.volume, place: each })),
  );
  return [...ofNodes, ...ofClaims];
}

function encodeCopy(snapshot: Snapshot, mentions: readonly Mention[]): VolumeCopyAnswer {
  const { volume, place } = mentions[0] as Mention;
  const users = new Set(mentions.flatMap(({ user }) => user ?? []).sort());
  const { state, claims = [], leftBy = [] } = copyOn(snapshot, volume, place.nodeID) ?? {};
  const diverged = [
    ...claims.flatMap((claim) => divergedCopiesOf({ claim, place }).slice(-1)),
    ...leftBy.map((each) => each.place),
  ];
  const node = snapshot.get("node", place.nodeID);
  return {
    Name: volume,
    NodeID: place.nodeID,
    Hostname: place.name,
    NodeState: node?.status.state ?? "removed",
    Users: [...users],
    KeptFor: claims
      .map(claimantOf)
      .filter((name) => !users.has(name))
      .sort(),
    LeftBy: leftBy.map(({ claim }) => claimantOf(claim)).sort(),
    ...present({ IsMissing: state === "missing" || (node && hasVolume(node, volume) === false) }),
    ...present({ IsShared: isSharedOn(node, volume) }),
    ...defined({
      HasFiles: node && hasFiles(node, volume),
      Unusable: isUnusable(state) ? state : undefined,
      FirstUse: diverged[0]?.firstUse,
      LastUse: diverged[0]?.lastUse,
    }),
  };
}

export async function postVolumeForget({ context, query }: ApiCall): Promise<Answer> {
  const { store } = requireManager(context);
  const [volume, node] = [query.get("volume") ?? "", query.get("node") ?? ""];
  const body: VolumeChoiceAnswer = {
    Message: await store.update((tx) => forgetNamedCopy(tx, volume, node)),
  };
  return { status: 200, body };
}

/** Ends the claims on one copy, and the warnings about it. Returns the confirmation for the user. */
export function forgetNamedCopy(tx: Transaction, volume: string, node: string): string {
  const places = mentionsOf(tx, volume, node).map(({ place }) => place);
  const nodeIDs = places.map(({ nodeID }) => nodeID);
  const copy = `${nounOf(volume)} on ${places[0]?.name}`;
  // If the copy in use has replaced a lost one, the user means the lost one.
  const hasLoss = (id: string) =>
    lossesOn(tx, tx.get("node", id)).some((it) => it.volume === volume);
  const replaced = nodeIDs.find((id) => hasLoss(id) && isCopyInUse(tx, volume, id));
  if (replaced !== undefined) {
    acceptLoss(tx, volume, replaced);
    return `Gave up the lost files of ${copy}. Its tasks continue with the present ones.`;
  }
  const unused = nodeIDs.filter((id) => !isCopyInUse(tx, volume, id));
  if (unused.length > 0) {
    const claims = unused.flatMap((id) => copyOn(tx, volume, id)?.claims ?? []);
    const owners = shortList([...new Set(claims.map(claimantOf))]);
    forgetCopies(tx, volume, new Set(unused));
    const whose = owners === "" ? "" : ` as the data of ${owners}`;
    return `Gave up ${copy}${whose}. No task waits for it, and no file was deleted.`;
  }
  if (!nodeIDs.some((id) => copyOn(tx, volume, id)?.leftBy.length))
    throw new ConflictError(`a task uses ${nounOf(volume)} on ${node}: name the copy to give up`);
  forgetLeftCopies(tx, volume, new Set(nodeIDs));
  return `Gave up ${copy} for the replicas that have left it. Its present tasks keep it.`;
}

export async function postVolumeReturn({ context, query }: ApiCall): Promise<Answer> {
  const { store } = requireManager(context);
  const [volume, node] = [query.get("volume") ?? "", query.get("node") ?? ""];
  const isForced = boolParam(query, "force");
  const body: VolumeChoiceAnswer = {
    Message: await store.update((tx) => returnToNamedCopy(tx, volume, node, isForced)),
  };
  return { status: 200, body };
}

/** Returns the confirmation for the user. */
export function returnToNamedCopy(
  tx: Transaction,
  volume: string,
  name: string,
  isForced: boolean,
): string {
  const nodes = mentionsOf(tx, volume, name).flatMap((it) => tx.get("node", it.place.nodeID) ?? []);
  const node = nodes.find(({ status }) => status.state === "ready") ?? nodes[0];
  if (node === undefined) throw new ConflictError(`${name} was removed: let it join again`);
  returnToUsableCopy(tx, volume, node, isForced);
  const owners = shortList((copyOn(tx, volume, node.id)?.claims ?? []).map(claimantOf));
  const whose = owners === "" ? "" : ` as the data of ${owners}`;
  return `Chose ${nounOf(volume)} on ${nodeName(node)}${whose}. Its tasks continue there, and no file was deleted.`;
}

/** A host that has joined again has two nodes of one name. */
function mentionsOf(snapshot: Snapshot, volume: string, node: string): readonly Mention[] {
  const unreported = snapshot
    .list("node")
    .filter((each) => each.unreported !== undefined)
    .map((each) => ({ volume, place: locationOf(each) }));
  const unlisted = snapshot
    .list("node")
    .filter((each) => hasVolume(each, volume) === true)
    .map((each) => ({ volume, place: locationOf(each) }));
  const listed = mentionsIn(snapshot).filter((it) => it.volume === volume);
  const all = [...listed, ...unlisted, ...unreported];
  const byID = all.filter(({ place }) => place.nodeID === node);
  const named = byID.length > 0 ? byID : all.filter(({ place }) => place.name === node);
  if (named.length > 0) return named;
  throw new NotFoundError(`no node '${node}' has a volume '${volume}': see 'weft volume ls'`);
}
