/** `/weft/volumes/moves`: the managers' part of `weft volume move`. The command copies the data. */

import { InvalidParameterError } from "../../../../base/errors.ts";
import { newID } from "../../../../base/ids.ts";
import { nodeName, slotName, someOf } from "../../../../manager/causes/words.ts";
import { networkCreateRequest } from "../../../../manager/control/networks/network-request.ts";
import { isImageReference } from "../../../../manager/control/services/image-reference.ts";
import { markOf, unusableCopies } from "../../../../manager/local-volumes/move-marks.ts";
import { findNode } from "../../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { awaitedBy } from "../../../../manager/volume-moves/move-progress.ts";
import { usersOn, volumeGroupsOn } from "../../../../manager/volume-moves/move-users.ts";
import {
  advanceMove,
  beginMove,
  endMove,
  findMove,
} from "../../../../manager/volume-moves/move-writes.ts";
import { bindAdvice, boundCopiesOn, planMove } from "../../../../manager/volume-moves/plan-move.ts";
import {
  checked,
  decodeValue,
  demanded,
  optional,
  structOf,
  text,
} from "../../../../shared/cluster/objects/schema.ts";
import type { PinnedImage } from "../../../../shared/cluster/objects.ts";
import { MOVE_PHASES } from "../../../../shared/cluster/objects.ts";
import { isWritable } from "../../../../shared/cluster/tasks/failover.ts";
import { isWanted } from "../../../../shared/cluster/tasks/task-lifecycle.ts";
import { listedOn } from "../../../../shared/cluster/volumes/local-volumes.ts";
import { setChange } from "../../changes/changed-object.ts";
import { addNetwork } from "../../networks/networks.ts";
import { type Answer, type ApiCall, param, readRequest } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { imagePin } from "../../services/image-pins.ts";
import type { MovableAnswer, MoveEndAnswer, VolumeMoveAnswer } from "./move-answer.ts";
import { createParts } from "./move-parts.ts";

/** The limit of an identity. A key and its certificate take about 700 characters. */
const IDENTITY_LENGTH_MAX = 10_000;

const identityText = checked(
  text,
  ({ length }) => length > 0 && length <= IDENTITY_LENGTH_MAX,
  "it is empty or too long",
);
const moveRequest = structOf<VolumeMoveRequest>("weft.MoveRequest", {
  Volume: demanded("Volume", text),
  From: optional("From", text),
  To: optional("To", text),
  Image: demanded("Image", checked(text, isImageReference, "it is no image's name")),
  Identity: demanded("Identity", identityText),
  Pin: optional("Pin", imagePin),
});
export interface VolumeMoveRequest {
  readonly Volume: string;
  readonly From?: string | undefined;
  readonly To?: string | undefined;
  readonly Image: string;
  readonly Identity: string;
  readonly Pin?: PinnedImage | undefined;
}

export function listMovableVolumes({ context, query }: ApiCall): Answer {
  const snapshot = requireManager(context).store.view();
  const node = findNode(snapshot, query.get("node") ?? "");
  const Groups = volumeGroupsOn(snapshot, node);
  const byPath = Map.groupBy(boundCopiesOn(snapshot, node), ({ volume }) => volume);
  const Problems = Array.from(byPath, ([path, copies]) => {
    const services = someOf(copies.map(({ service }) => service));
    return `the bind mount ${path} stays on ${nodeName(node)}, with the files of ${services}. ${bindAdvice(path, nodeName(node))}`;
  });
  const Others = listedOn(node)
    .filter((name) => !Groups.flat().includes(name) && !byPath.has(name))
    .filter((name) => markOf(snapshot, name, node) === undefined);
  return { status: 200, body: { Groups, Others, Problems } satisfies MovableAnswer };
}

export async function postVolumeMove(call: ApiCall): Promise<Answer> {
  const manager = requireManager(call.context);
  const request = await readRequest(call, moveRequest);
  const { Volume, From, To, Image: image, Pin: pin, Identity: identity } = request;
  const id = newID();
  const name = `weft-move-${id.slice(0, 8)}`;
  const now = new Date(call.context.clock.now()).toISOString();
  const overlay = decodeValue(networkCreateRequest, {
    Name: name,
    Driver: "overlay",
    Internal: true,
  });
  return await manager.store.update((tx) => {
    const route = planMove(tx, { volume: Volume, from: From, to: To });
    const network = addNetwork(tx, manager, overlay);
    const parts = createParts(tx, route, { name, network, identity, image, pin, now });
    beginMove(tx, { id, ...route, parts });
    const moved = `${route.volumes.join()} from ${route.from.name} to ${route.to.name}`;
    setChange(call.response, `volume ${moved}`);
    return answerOf(tx, id);
  });
}

export function inspectVolumeMove(call: ApiCall): Answer {
  return answerOf(requireManager(call.context).store.view(), param(call, "id"));
}

export async function postVolumeMovePhase(call: ApiCall): Promise<Answer> {
  const phase = MOVE_PHASES.find((each) => each === call.query.get("phase"));
  if (phase === undefined && call.query.has("phase"))
    throw new InvalidParameterError(`the phase must be one of ${MOVE_PHASES.join(", ")}`);
  return await requireManager(call.context).store.update((tx) => {
    advanceMove(tx, param(call, "id"), phase);
    return answerOf(tx, param(call, "id"));
  });
}

/** Ends a move. It also answers for a move that has ended, because its command may have missed the result. */
export async function deleteVolumeMove(call: ApiCall): Promise<Answer> {
  const id = param(call, "id");
  return await requireManager(call.context).store.update((tx) => {
    endMove(tx, id);
    const IsMoved = unusableCopies(tx).some(
      ({ moveID, state }) => moveID === id && state === "stale",
    );
    return { status: 200, body: { IsMoved } satisfies MoveEndAnswer };
  });
}

function answerOf(snapshot: Snapshot, id: string): Answer {
  const move = findMove(snapshot, id);
  const { phase, volumes, from, to, parts } = move;
  const users = usersOn(snapshot, (phase === "moved" ? to : from).nodeID, volumes).filter(isWanted);
  const binds = users
    .flatMap(({ spec }) => spec.containerSpec.mounts ?? [])
    .filter((mount) => mount.type === "bind" && isWritable(mount));
  const body: VolumeMoveAnswer = {
    ID: id,
    Phase: phase,
    Volumes: volumes,
    From: from.name,
    To: to.name,
    Sender: snapshot.tasksOfService(parts.sender)[0]?.id ?? "",
    Receiver: snapshot.tasksOfService(parts.receiver)[0]?.id ?? "",
    Tasks: [...new Set(users.map(slotName))].sort(),
    BindMounts: [...new Set(binds.flatMap(({ source }) => source ?? []))],
    Awaited: [...awaitedBy(snapshot, move)],
  };
  return { status: 200, body };
}
