/** The protocols between managers on their port, by ALPN name, with the nodes that may use each. */

import type { TLSSocket } from "node:tls";
import { createServer } from "../../base/net/node-http.ts";
import type { ManagerProtocol } from "../../manager/dispatcher/manager-server.ts";
import {
  API_PROTOCOL,
  CALL_PROTOCOL,
  STORE_PROTOCOL,
  VIEW_PROTOCOL,
} from "../../manager/etcd/manager-link.ts";
import { identityOfSubject, type NodeIdentity } from "../../shared/certificates/identity.ts";
import { IMAGE_PROTOCOL } from "../../shared/protocol/image-transfer.ts";
import { RELAY_PROTOCOL } from "../../shared/protocol/relay-frames.ts";
import { answerCall, type CallHandlers } from "./manager-calls.ts";
import type { ManagerStore } from "./manager-store.ts";

export interface ManagerProtocolsInit {
  readonly store: ManagerStore;
  readonly handlers: CallHandlers;
  readonly isManager: (identity: NodeIdentity) => boolean;
  readonly isMember: (identity: NodeIdentity) => boolean;
  /** Called when another node's etcd connects. */
  readonly onStoreConnection: (identity: NodeIdentity, remoteAddress: string) => void;
  /** Takes a connection for the copy of an image. False refuses it. */
  readonly onImageConnection: (connection: TLSSocket, nodeID: string) => boolean;
  /** Takes a connection from or to a task. False refuses it. */
  readonly onRelayConnection: (connection: TLSSocket, identity: NodeIdentity) => boolean;
  /** Called with a connection on which another node forwards its clients' requests. */
  readonly onApiConnection: (connection: TLSSocket, from: "manager" | "member") => void;
}

export interface ManagerProtocols {
  readonly protocols: Readonly<Record<string, ManagerProtocol>>;
  readonly close: () => void;
}

export function managerProtocols(init: ManagerProtocolsInit): ManagerProtocols {
  const { store, handlers, isManager, isMember, onApiConnection } = init;
  const calls = createServer((request, response) => {
    const { subject } = (request.socket as TLSSocket).getPeerCertificate();
    const caller = identityOfSubject(subject);
    const is = (check: (identity: NodeIdentity) => boolean) =>
      caller !== undefined && check(caller);
    const rights = { isManager: is(isManager), isMember: is(isManager) || is(isMember) };
    void answerCall(handlers, { request, response, nodeID: caller?.nodeID, ...rights });
  });
  const relay = (socket: TLSSocket, from: "manager" | "member", isAllowed: boolean) => {
    if (!isAllowed) return false;
    onApiConnection(socket, from);
    return true;
  };
  return {
    protocols: {
      [STORE_PROTOCOL]: (socket, identity) => {
        const { nodeID, role } = identity;
        if (socket.remoteAddress) init.onStoreConnection(identity, socket.remoteAddress);
        return role === "manager" && (store.replicated?.accept(socket, nodeID) ?? false);
      },
      [API_PROTOCOL]: (socket, identity) => relay(socket, "manager", isManager(identity)),
      [VIEW_PROTOCOL]: (socket, identity) => relay(socket, "member", isMember(identity)),
      [RELAY_PROTOCOL]: (socket, identity) =>
        isMember(identity) && init.onRelayConnection(socket, identity),
      [IMAGE_PROTOCOL]: (socket, identity) =>
        isMember(identity) && init.onImageConnection(socket, identity.nodeID),
      // A node that was demoted or removed while it was away may also call.
      [CALL_PROTOCOL]: (socket, { role }) => role === "manager" && calls.emit("connection", socket),
    },
    close: () => calls.closeAllConnections(),
  };
}
