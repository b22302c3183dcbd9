/** A node's state as a request for `swarm init` or `swarm join` defines it, on the present interfaces. */

import { withPort } from "../../base/net/host-port.ts";
import { isHardware } from "../../kernel/routes/links.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import type { InitRequest, JoinRequest } from "../api/request/backend.ts";
import {
  dataPathAddrNow,
  listenFieldsOf,
  parseHostPort,
  resolveAdvertiseAddr,
  resolveDataPathAddr,
  resolveListenAddr,
  withDefaultPort,
} from "../host/addresses.ts";
import { addressFieldsOf, joinAddress } from "../host/advertised-address.ts";
import { advertisedHost } from "../host/own-address.ts";
import type { SavedState } from "./saved-state.ts";

export interface RequestedState {
  /** The node has no certificate yet, and so no ID. */
  readonly state: Omit<SavedState, "nodeID" | "role">;
  /** As the user gave it. The state leaves it out where it is the node's address. */
  readonly dataPathAddr: string;
}

/** The first manager of a new cluster. */
export function stateOfInit(request: InitRequest): RequestedState {
  const interfaces = ownInterfaces();
  const wanted = resolveListenAddr(request.listenAddr, interfaces);
  const advertiseAddr = resolveAdvertiseAddr(request.advertiseAddr, wanted, interfaces, isHardware);
  const dataPathAddr = resolveDataPathAddr(request.dataPathAddr, interfaces);
  const state = {
    ...listenFieldsOf(advertiseAddr, wanted),
    ...addressFieldsOf(advertiseAddr, dataPathAddr),
  };
  return { state, dataPathAddr: dataPathAddr ?? "" };
}

export function stateOfJoin(request: JoinRequest): RequestedState {
  const interfaces = ownInterfaces();
  const advertiseAddr = joinAddress(request.advertiseAddr);
  const dataPathAddr = resolveDataPathAddr(request.dataPathAddr, interfaces);
  const listenAddr = resolveListenAddr(request.listenAddr, interfaces);
  const managers = request.remoteAddrs.map(withDefaultPort);
  const state = { managers, listenAddr, ...addressFieldsOf(advertiseAddr, dataPathAddr) };
  return { state, dataPathAddr: dataPathAddr ?? "" };
}

/** `swarm init --force-new-cluster`: the request can name new addresses for the manager. */
export function stateAnew(request: InitRequest, before: SavedState): SavedState {
  const interfaces = ownInterfaces();
  const wanted =
    request.listenAddr === ""
      ? before.listenAddr
      : resolveListenAddr(request.listenAddr, interfaces);
  const advertiseAddr =
    request.advertiseAddr === ""
      ? withPort(advertisedHost(before), parseHostPort(before.advertiseAddr, 0).port)
      : resolveAdvertiseAddr(request.advertiseAddr, wanted, interfaces);
  const dataPathAddr =
    resolveDataPathAddr(request.dataPathAddr, interfaces) ?? dataPathAddrNow(before, interfaces);
  return {
    nodeID: before.nodeID,
    role: before.role,
    ...listenFieldsOf(advertiseAddr, wanted),
    ...addressFieldsOf(advertiseAddr, dataPathAddr),
  };
}
