/** `/weft/notify`: the receivers of alerts and of the heartbeat. */
import { defined } from "../../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError, messageOf } from "../../../../base/errors.ts";
import { alertMessage } from "../../../../manager/alerts/alert-text.ts";
import { callReceiver } from "../../../../manager/alerts/receiver.ts";
import {
  alertStateIn,
  type Message,
  notifySettingsIn,
  putNotifySettings,
} from "../../../../manager/store/records/alert-records.ts";
import { optional, struct, text } from "../../../../shared/cluster/objects/schema.ts";
import { changedFields, setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireLeader } from "../../request/manager.ts";
import type { NotifyAnswer } from "./notify-answer.ts";
import { clusterNameOf } from "./sighting.ts";

const URL_LENGTH_MAX = 2_000;
/** The value that ends a setting. An absent one stays. */
const OFF = "off";

const notifyRequest = struct("weft.NotifyRequest", {
  url: optional("URL", text),
  heartbeat: optional("Heartbeat", text),
});

export function getNotify(call: ApiCall): Answer {
  const { store, notifier } = requireLeader(call.context);
  const { receiver, heartbeat } = notifySettingsIn(store.view());
  const stored = alertStateIn(store.view());
  const state = stored?.sinceMs === receiver?.sinceMs ? stored : undefined;
  const describe = (url: string) => ({
    Host: new URL(url).host,
    ...defined({ Failure: notifier().failureOf(url) }),
  });
  const body: NotifyAnswer = defined({
    Receiver: receiver && {
      ...describe(receiver.url),
      Open: state?.episodes.filter(({ isPosted }) => isPosted).length ?? 0,
      Waiting: state?.outbox.length ?? 0,
    },
    Heartbeat: heartbeat === undefined ? undefined : describe(heartbeat),
  });
  return { status: 200, body };
}

/** Sets the receivers. The leader tries each new URL first, so a wrong one is refused and changes nothing. */
export async function postNotify(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, notifyRequest);
  const [url, heartbeat] = [request.url, request.heartbeat].map(checkedURL);
  const { store } = requireLeader(call.context);
  const nowMs = call.context.clock.now();
  await tryURL(call, heartbeat, undefined);
  await tryURL(call, url, alertMessage(clusterNameOf(store.view()), [{ event: "test" }], nowMs));
  const fields = await store.update((tx) => {
    const before = notifySettingsIn(tx);
    const isSame = url === undefined || url === before.receiver?.url;
    const settings = defined({
      receiver: isSame ? before.receiver : url === OFF ? undefined : { url, sinceMs: nowMs },
      heartbeat: heartbeat === OFF ? undefined : (heartbeat ?? before.heartbeat),
    });
    putNotifySettings(tx, settings);
    return changedFields(before, settings);
  });
  setChange(call.response, "notify settings", fields);
  return getNotify(call);
}

function checkedURL(typed: string | undefined): string | undefined {
  if (typed === undefined || typed === OFF) return typed;
  const url = typed.length > URL_LENGTH_MAX ? null : URL.parse(typed);
  if (url?.protocol === "https:" || url?.protocol === "http:") return url.href;
  throw new InvalidParameterError("expected a URL that begins with https:// or http://, or 'off'");
}

async function tryURL(call: ApiCall, url: string | undefined, message: Message | undefined) {
  if (url === undefined || url === OFF) return;
  await callReceiver(url, message, call.signal).catch((cause: unknown) => {
    const what = message === undefined ? "the heartbeat" : "the test message";
    throw new ConflictError(`${what} has failed, so nothing is changed: ${messageOf(cause)}`, {
      cause,
    });
  });
}
