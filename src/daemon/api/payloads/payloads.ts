/** `/secrets` and `/configs`: data that tasks read as files. Only the data of configs is shown. */
import { InvalidParameterError, messageOf } from "../../../base/errors.ts";
import { updateUsers } from "../../../manager/control/payloads/payload-users.ts";
import {
  createPayload,
  removePayload,
  setPayload,
  updatePayload,
  validatePayload,
} from "../../../manager/control/payloads/payload-writes.ts";
import { rpcError } from "../../../manager/control/rpc-errors.ts";
import { findPayload } from "../../../manager/store/queries/finders.ts";
import { isListed, payloadName } from "../../../manager/store/queries/payload-versions.ts";
import {
  type Config,
  configSpec,
  type Payload,
  type PayloadKind,
  type Secret,
  secretSpec,
} from "../../../shared/cluster/objects.ts";
import { type Answer, type Handler, param, readRequest } from "../request/call.ts";
import { parseFilters } from "../request/filters.ts";
import { requireManager } from "../request/manager.ts";
import type { SetPayloadAnswer } from "../weft/services/set-payload-answer.ts";
import { encodeConfig, encodeSecret } from "../wire/payload.ts";

const FILTERS = ["name", "names", "id", "label"];
const SPECS = { secret: secretSpec, config: configSpec } as const;

export function listPayloads(kind: PayloadKind): Handler {
  return (call) => {
    const filters = parseFilters(call.query, FILTERS);
    const { store } = requireManager(call.context);
    const found = store
      .view()
      .list(kind)
      .filter(isListed)
      .filter(
        ({ id, spec }) =>
          filters.prefix("id", [id]) &&
          filters.prefix("name", [spec.name]) &&
          filters.some("names", (name) => name === spec.name) &&
          filters.labels("label", spec.labels),
      );
    return { status: 200, body: found.map((payload) => encode(kind, payload)) };
  };
}

export function inspectPayload(kind: PayloadKind): Handler {
  return (call) => {
    const { store } = requireManager(call.context);
    return { status: 200, body: encode(kind, findPayload(store.view(), kind, param(call, "id"))) };
  };
}

export function postPayload(kind: PayloadKind): Handler {
  return async (call): Promise<Answer> => {
    const spec = await readRequest(call, SPECS[kind]);
    const manager = requireManager(call.context);
    validatePayload(kind, spec);
    if (spec.driver !== undefined) {
      await manager.checkSecretDriver(spec.driver.name).catch((error: unknown) => {
        throw rpcError("Unknown", messageOf(error));
      });
    }
    const id = await manager.store.update((tx) => createPayload(tx, kind, spec));
    return { status: 201, body: { ID: id } };
  };
}

export function postPayloadUpdate(kind: PayloadKind): Handler {
  return async (call): Promise<Answer> => {
    const spec = await readRequest(call, SPECS[kind]);
    const text = call.query.get("version") ?? "";
    const version = Number(text);
    if (!/^\d+$/.test(text) || !Number.isSafeInteger(version)) {
      throw new InvalidParameterError(`invalid ${kind} version`);
    }
    const { store } = requireManager(call.context);
    const reference = param(call, "id");
    await store.update((tx) => updatePayload(tx, kind, { reference, version, spec }));
    return { status: 200 };
  };
}

/** Stores the data under the name, and updates the services that have an old version. */
export function postPayloadSet(kind: PayloadKind): Handler {
  return async (call): Promise<Answer> => {
    const spec = await readRequest(call, SPECS[kind]);
    const { store } = requireManager(call.context);
    const { id, result } = await store.update((tx) => setPayload(tx, kind, spec));
    const now = new Date(call.context.clock.now()).toISOString();
    const { updated, refused } = await updateUsers(store, { kind, name: spec.name, now });
    const body: SetPayloadAnswer = {
      ID: id,
      Result: result,
      Updated: updated.toSorted(),
      Refused: refused.map(({ name, message }) => ({ Name: name, Message: message })),
    };
    return { status: 200, body };
  };
}

export function deletePayload(kind: PayloadKind): Handler {
  return async (call): Promise<Answer> => {
    const { store } = requireManager(call.context);
    await store.update((tx) => removePayload(tx, kind, param(call, "id")));
    return { status: 204 };
  };
}

function encode(kind: PayloadKind, stored: Payload) {
  const payload = { ...stored, spec: { ...stored.spec, name: payloadName(stored) } };
  return kind === "secret" ? encodeSecret(payload as Secret) : encodeConfig(payload as Config);
}
