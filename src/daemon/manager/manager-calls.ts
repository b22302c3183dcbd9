/** Weft's own calls between managers, for example to add or release one. Each call has its own connection. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { TLSSocket } from "node:tls";
import * as v from "valibot";
import { delay, systemClock } from "../../base/clock.ts";
import { messageWithPlace } from "../../base/error-place.ts";
import { ForbiddenError, UnavailableError, WeftError } from "../../base/errors.ts";
import { errorOfStatus, statusOf } from "../../base/net/http-status.ts";
import type { StoreDigest } from "../../manager/etcd/digest.ts";
import {
  CALL_PROTOCOL,
  connectToManager,
  type ManagerAddress,
  sendRequest,
} from "../../manager/etcd/manager-link.ts";
import { type SharedKeys, sharedKeysIn } from "../../manager/store/store-keys.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";

/** The time that a call is repeated while no manager leads. */
const LEADER_MS_MAX = 10_000;
const RETRY_MS = 200;
/**
 * The time limit of a call. The admission of a second manager takes longest, because the store moves first. A host that
 * was lost is noticed after KEEP_ALIVE_MS and ten more seconds.
 */
const CALL_MS_MAX = 60_000;
const KEEP_ALIVE_MS = 1_000;

export interface ManagerCalls {
  /** Adds a node with a manager's certificate to the managers, with this address. */
  readonly admit: {
    readonly request: { readonly nodeID: string; readonly addr: string };
    readonly answer: {
      /** The nodes that have an etcd member, the new one among them. */
      readonly members: readonly string[];
      /** `address:port` by node ID. */
      readonly managers: Readonly<Record<string, string>>;
      /** The keys that encrypt the store. */
      readonly keys: SharedKeys;
    };
  };
  /** Asks for the digest of a manager's copy of the store, at this revision or a later one. */
  readonly digest: {
    readonly request: { readonly revision: number };
    readonly answer: StoreDigest;
  };
  /** Exchanges the keys. Afterwards both managers have the newer ones. */
  readonly keys: { readonly request: SharedKeys; readonly answer: SharedKeys };
  /** Reports to a manager that it has raft's leadership. It answers when it leads the cluster. */
  readonly lead: {
    readonly request: Readonly<Record<string, never>>;
    readonly answer: Readonly<Record<string, never>>;
  };
  /** Asks for the `Lineage` of the manager's store. Managers that were removed get an answer too. */
  readonly generation: {
    readonly request: Readonly<Record<string, never>>;
    readonly answer: { readonly generation: number; readonly growths: number };
  };
  /** Asks whether the manager follows the cluster's changes. */
  readonly follows: {
    readonly request: Readonly<Record<string, never>>;
    readonly answer: { readonly follows: boolean };
  };
  /** Fails until a new manager's etcd has applied all entries up to its start. */
  readonly ready: {
    readonly request: Readonly<Record<string, never>>;
    readonly answer: Readonly<Record<string, never>>;
  };
  /** Removes the node from the managers. With `isDemoted` it changes no role, and fails if a user has promoted the node again. */
  readonly release: {
    readonly request: { readonly nodeID: string; readonly isDemoted?: boolean };
    readonly answer: Readonly<Record<string, never>>;
  };
}

export type CallName = keyof ManagerCalls;
export type CallHandlers = {
  readonly [K in CallName]: (
    request: ManagerCalls[K]["request"],
  ) => Promise<ManagerCalls[K]["answer"]>;
};

export async function callManager<K extends CallName>(
  at: ManagerAddress,
  certificates: NodeCertificates,
  name: K,
  request: ManagerCalls[K]["request"],
): Promise<ManagerCalls[K]["answer"]> {
  const call = await prepareCall(at, certificates, name, request);
  return await call();
}

/** Connects to the manager. The returned function makes the call, and must be called. */
export async function prepareCall<K extends CallName>(
  at: ManagerAddress,
  certificates: NodeCertificates,
  name: K,
  request: ManagerCalls[K]["request"],
): Promise<() => Promise<ManagerCalls[K]["answer"]>> {
  const socket = await connectToManager(at, CALL_PROTOCOL, certificates);
  return () => callOver(socket, name, request);
}

async function callOver<K extends CallName>(
  socket: TLSSocket,
  name: K,
  request: ManagerCalls[K]["request"],
): Promise<ManagerCalls[K]["answer"]> {
  socket.setKeepAlive(true, KEEP_ALIVE_MS);
  socket.setTimeout(CALL_MS_MAX, () => socket.destroy());
  try {
    const body = Buffer.from(JSON.stringify(request));
    const answer = await sendRequest(socket, { method: "POST", path: `/${name}`, body });
    const text = Buffer.concat(await answer.toArray()).toString();
    const { statusCode = 500 } = answer;
    if (statusCode === 200) return JSON.parse(text) as ManagerCalls[K]["answer"];
    throw errorOfStatus(statusCode, text);
  } finally {
    socket.destroy();
  }
}

/** Asks one manager after the other, until one has answered. A manager that does not lead passes the call on. */
export async function callAnyManager<K extends CallName>(
  addrs: readonly string[],
  certificates: NodeCertificates,
  name: K,
  request: ManagerCalls[K]["request"],
): Promise<ManagerCalls[K]["answer"]> {
  const until = systemClock.monotonic() + LEADER_MS_MAX;
  for (;;) {
    const tried = await tryEach(addrs, certificates, name, request);
    if ("answer" in tried) return tried.answer;
    // There may be no leader for a moment.
    if (systemClock.monotonic() > until) throw tried.error;
    await delay(systemClock, "manager call", RETRY_MS);
  }
}

async function tryEach<K extends CallName>(
  addrs: readonly string[],
  certificates: NodeCertificates,
  name: K,
  request: ManagerCalls[K]["request"],
) {
  let error: unknown = new UnavailableError("no other manager is known");
  for (const addr of addrs) {
    try {
      return { answer: await callManager({ addr }, certificates, name, request) };
    } catch (failure) {
      if (!(failure instanceof UnavailableError)) throw failure;
      error = failure;
    }
  }
  return { error };
}

/** Answers a call from another manager. */
export async function answerCall(
  handlers: CallHandlers,
  call: {
    readonly request: IncomingMessage;
    readonly response: ServerResponse;
    /** From the caller's certificate. */
    readonly nodeID: string | undefined;
    /** Whether the caller is a manager at present. A node that was demoted while it was away may also call. */
    readonly isManager: boolean;
    readonly isMember: boolean;
  },
): Promise<void> {
  const { request, response, nodeID, isManager, isMember } = call;
  try {
    const body: unknown = JSON.parse(Buffer.concat(await request.toArray()).toString());
    const url = request.url ?? "";
    const isForManagers = ["/digest", "/follows", "/keys", "/lead", "/ready"].includes(url);
    const isAllowed = isForManagers ? isManager : isMember || url === "/generation";
    if (!isAllowed) throw new ForbiddenError("this node is not a manager of the cluster");
    // A manager passes other nodes' calls on to the leader, after this same check.
    if (!isManager && v.is(aboutNode, body) && body.nodeID !== nodeID) {
      throw new ForbiddenError("only a manager can make this call for another node");
    }
    const answer = await handle(handlers, url, body);
    response.end(JSON.stringify(answer));
  } catch (error) {
    response.statusCode = error instanceof WeftError ? statusOf(error) : 500;
    response.end(messageWithPlace(error));
  }
}

const aboutNode = v.object({ nodeID: v.string() });
const admit = v.object({ nodeID: v.string(), addr: v.string() });
const digest = v.object({ revision: v.number() });
const release = v.object({ nodeID: v.string(), isDemoted: v.exactOptional(v.boolean()) });

async function handle(handlers: CallHandlers, url: string, body: unknown): Promise<unknown> {
  if (url === "/admit" && v.is(admit, body)) return await handlers.admit(body);
  const keys = url === "/keys" ? sharedKeysIn(body) : undefined;
  if (keys !== undefined) return await handlers.keys(keys);
  if (url === "/digest" && v.is(digest, body)) return await handlers.digest(body);
  if (url === "/generation") return await handlers.generation({});
  if (url === "/follows") return await handlers.follows({});
  if (url === "/ready") return await handlers.ready({});
  if (url === "/lead") return await handlers.lead({});
  if (url === "/release" && v.is(release, body)) return await handlers.release(body);
  throw errorOfStatus(501, "this manager runs a version of Weft that does not know this call");
}
