/** Forwards a client's request to the leader. */
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { QUIET_MS } from "../../manager/etcd/elections.ts";
import {
  API_PROTOCOL,
  connectToManager,
  type ManagerAddress,
  type ManagerRequest,
  sendRequest,
} from "../../manager/etcd/manager-link.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { NotLeaderError } from "../../shared/cluster/not-leader.ts";

/** The interval at which the forwarding manager checks whether that leader still leads. */
const POLL_MS = 50;
/**
 * A former leader still answers earlier requests. It sends no heartbeats, only interim answers on the request's
 * connection. Only its answer shows whether it has made the change, so the request outlasts a pause of that manager.
 * After this many polls without data, the request fails. A pause of this daemon adds no polls.
 */
const SILENT_POLLS = 15_000 / POLL_MS;
const SILENT = `it was silent for ${(SILENT_POLLS * POLL_MS) / 1_000} s, and no longer leads`;
/** TCP probes an idle connection after this time. A followed log would not notice that the leader's host has restarted. */
const KEEP_ALIVE_MS = 15_000;
/** The time for a connection to a starved leader. The wait for a lost one ends earlier, with the election. */
const CONNECT_MS = 10_000;

export interface KnownLeader {
  readonly leader: { readonly nodeID: string; readonly addr: string } | undefined;
  /** Absent on the only manager. */
  readonly replicated: { readonly quietMs: (nodeID: string) => number } | undefined;
}

/**
 * Rejects with NotLeaderError if the leader has certainly not received the request. If the leader is lost with the
 * request, the result is unknown, and the request fails.
 */
export async function sendToLeader(
  store: KnownLeader,
  certificates: Pick<NodeCertificates, "material">,
  request: ManagerRequest,
): Promise<IncomingMessage> {
  const { leader } = store;
  if (leader === undefined) throw new NotLeaderError();
  const isSilent = () => (store.replicated?.quietMs(leader.nodeID) ?? QUIET_MS) >= QUIET_MS;
  // A connection to a lost host would only time out, after the others have elected a leader.
  if (isSilent()) throw new NotLeaderError();
  const connecting = connected(leader, certificates);
  const lost = Promise.withResolvers<never>();
  // Also ends a connection that opens later.
  lost.promise
    .catch(() => connecting.then((open) => open.destroy(new Error(SILENT))))
    .catch(() => {});
  let socket: TLSSocket | undefined;
  let [bytesRead, silentPolls] = [0, 0];
  const watching = setInterval(() => {
    silentPolls = socket?.bytesRead === bytesRead ? silentPolls + 1 : 0;
    bytesRead = socket?.bytesRead ?? 0;
    if (store.leader?.nodeID === leader.nodeID || !isSilent()) return;
    if (socket === undefined || silentPolls >= SILENT_POLLS) lost.reject(new NotLeaderError());
  }, POLL_MS);
  try {
    socket = await Promise.race([connecting, lost.promise]);
    socket.setKeepAlive(true, KEEP_ALIVE_MS).once("close", () => clearInterval(watching));
    return await sendRequest(socket, request);
  } catch (error) {
    clearInterval(watching);
    if (socket === undefined || request.method === "GET") throw error;
    throw new UnavailableError(
      `${messageOf(error)}. The change may have been made, so look before you repeat it`,
      { cause: error },
    );
  }
}

async function connected(
  leader: ManagerAddress,
  certificates: Pick<NodeCertificates, "material">,
): Promise<TLSSocket> {
  try {
    return await connectToManager(leader, API_PROTOCOL, certificates, CONNECT_MS);
  } catch (cause) {
    throw new NotLeaderError(undefined, { cause });
  }
}
