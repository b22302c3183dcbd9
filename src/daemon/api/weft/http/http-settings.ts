/** `/weft/http`: the cluster's settings for the nodes' HTTP proxies. */
import { present } from "../../../../base/data/defined.ts";
import { InvalidParameterError, UnavailableError } from "../../../../base/errors.ts";
import { findCluster } from "../../../../manager/store/queries/finders.ts";
import { parseNetworks } from "../../../../shared/cluster/labels/address-values.ts";
import { flag, list, optional, struct, text } from "../../../../shared/cluster/objects/schema.ts";
import type { ProxySettings } from "../../../../shared/cluster/routes/proxy-settings.ts";
import { changedFields, setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { HttpAnswer } from "./http-answer.ts";

const changeRequest = struct("weft.HttpRequest", {
  trustHeaders: optional("TrustHeaders", list(text)),
  trustProxyProtocol: optional("TrustProxyProtocol", list(text)),
  accessLog: optional("AccessLog", flag),
});

export function getHttp(call: ApiCall): Answer {
  return answerOf(findCluster(requireManager(call.context).store.view())?.proxy);
}

export async function postHttp(call: ApiCall): Promise<Answer> {
  const change = await readRequest(call, changeRequest);
  const fields = await requireManager(call.context).store.update((tx) => {
    const cluster = findCluster(tx);
    if (cluster === undefined) throw new UnavailableError("the cluster is not initialized yet");
    const { trustHeaders, trustProxyProtocol, accessLog } = { ...cluster.proxy, ...change };
    const proxy = present({
      trustHeaders: trusted(trustHeaders),
      trustProxyProtocol: trusted(trustProxyProtocol),
      accessLog,
    });
    tx.put("cluster", { ...cluster, proxy });
    return changedFields(cluster.proxy, proxy);
  });
  setChange(call.response, "http settings", fields);
  return getHttp(call);
}

function trusted(words: readonly string[] = []): readonly string[] {
  const networks = words.length === 0 ? [] : parseNetworks(words.join());
  const everyone = networks.find((network) => network.endsWith("/0"));
  if (everyone === undefined) return networks;
  throw new InvalidParameterError(
    `with ${everyone} every client could forge its address: name the networks of your proxies`,
  );
}

function answerOf({
  trustHeaders = [],
  trustProxyProtocol = [],
  accessLog,
}: ProxySettings = {}): Answer {
  const body: HttpAnswer = {
    TrustHeaders: trustHeaders,
    TrustProxyProtocol: trustProxyProtocol,
    AccessLog: accessLog === true,
  };
  return { status: 200, body };
}
