/** Forwards a client's request to the leader. */
import type { IncomingMessage } from "node:http";
import type { TLSSocket } from "node:tls";
import { ELECTION_MS, HEARTBEAT_MS } from "../../manager/etcd/elections.ts";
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
/** A leader sends heartbeats. After this time without one, it gets no new request. */
const SILENT_MS = 3 * HEARTBEAT_MS;
/**
 * A former leader still answers earlier requests. It sends no heartbeats, only interim answers on the request's
 * connection. After this many polls without data there, it counts as lost. A pause of this daemon adds no polls.
 */
const SILENT_POLLS = ELECTION_MS / POLL_MS;
/** The same for a leader that was still there when the next one led. After a handover it is more likely busy than lost. */
const HANDED_OVER_POLLS = 10_000 / POLL_MS;

export interface KnownLeader {
  readonly leader: { readonly nodeID: string; readonly addr: string } | undefined;
  /** Absent on the only manager. */
  readonly replicated: { readonly quietMs: (nodeID: string) => number } | undefined;
}

/**
 * Rejects with NotLeaderError if the leader has certainly not received the request. If the leader is lost meanwhile,
 * the request fails at once.
 */
export async function sendToLeader(
  store: KnownLeader,
  certificates: Pick<NodeCertificates, "material">,
  request: ManagerRequest,
): Promise<IncomingMessage> {
  const { leader } = store;
  if (leader === undefined) throw new NotLeaderError();
  const isSilent = () => (store.replicated?.quietMs(leader.nodeID) ?? SILENT_MS) >= SILENT_MS;
  // A connection to a lost host would only time out, after the others have elected a leader.
  if (isSilent()) throw new NotLeaderError();
  const connecting = connected(leader, certificates);
  const lost = Promise.withResolvers<never>();
  // Also ends a connection that opens later.
  lost.promise.catch(() => connecting.then((open) => open.destroy())).catch(() => {});
  let socket: TLSSocket | undefined;
  let [bytesRead, silentPolls, pollsMax] = [0, 0, SILENT_POLLS];
  const watching = setInterval(() => {
    silentPolls = socket?.bytesRead === bytesRead ? silentPolls + 1 : 0;
    bytesRead = socket?.bytesRead ?? 0;
    const present = store.leader;
    if (present?.nodeID === leader.nodeID) return;
    if (!isSilent()) {
      if (present !== undefined) pollsMax = HANDED_OVER_POLLS;
    } else if (socket === undefined || silentPolls >= pollsMax) lost.reject(new NotLeaderError());
  }, POLL_MS);
  try {
    socket = await Promise.race([connecting, lost.promise]);
    socket.once("close", () => clearInterval(watching));
    return await sendRequest(socket, request);
  } catch (error) {
    clearInterval(watching);
    throw error;
  }
}

async function connected(
  leader: ManagerAddress,
  certificates: Pick<NodeCertificates, "material">,
): Promise<TLSSocket> {
  try {
    return await connectToManager(leader, API_PROTOCOL, certificates);
  } catch (cause) {
    throw new NotLeaderError(undefined, { cause });
  }
}
