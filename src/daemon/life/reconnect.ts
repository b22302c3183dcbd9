/** `weft reconnect`: gives a node the addresses or the join token that it needs to reach its cluster again. */

import { isIP } from "node:net";
import { InvalidParameterError, UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { withPort } from "../../base/net/host-port.ts";
import { SwarmLockedError } from "../../manager/store/store-keys.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import { managerAt } from "../../shared/certificates/client.ts";
import type { ReconnectRequest } from "../api/request/backend.ts";
import {
  DEFAULT_MANAGER_PORT,
  dataPathAddrNow,
  parseHostPort,
  resolveAddress,
  resolveDataPathAddr,
  withDefaultPort,
} from "../host/addresses.ts";
import { addressFieldsOf } from "../host/advertised-address.ts";
import { movedTo } from "../host/own-address.ts";
import type { NodeRunner } from "./node-runner.ts";
import type { KnownManager, RunningNode } from "./running-node.ts";
import type { SavedState } from "./saved-state.ts";
import { listeningNow } from "./state-at-start.ts";

/** The time for the named manager to answer. */
const ANSWER_MS_MAX = 5_000;

/** Checks all addresses before it changes one. */
export async function reconnect(
  { runner, running, log }: { runner: NodeRunner; running: RunningNode; log: Logger },
  request: ReconnectRequest,
): Promise<void> {
  if (running.isLocked) throw new SwarmLockedError();
  const manager = request.manager === "" ? undefined : await findManager(running, request.manager);
  if (request.advertiseAddr !== "" || request.dataPathAddr !== "") {
    const state = withAddresses(runner.file.read() ?? running.state, request, running.address);
    runner.file.write(state);
    await runner.restart(listeningNow(state, log));
  }
  if (manager !== undefined) {
    runner.running?.manager?.noteManager(manager);
    runner.running?.member.tryManager(manager.addr);
  }
  if (request.token !== "")
    await runner.running?.member.renewer.renewWithToken(request.token.trim());
}

async function findManager({ certificates }: RunningNode, named: string): Promise<KnownManager> {
  const addr = withDefaultPort(named);
  const server = parseHostPort(addr, DEFAULT_MANAGER_PORT);
  const found = await managerAt(server, certificates.material, ANSWER_MS_MAX);
  if (found?.clusterID === certificates.identity.clusterID) return { nodeID: found.nodeID, addr };
  throw new UnavailableError(
    `no manager of this cluster answers at ${addr}: check the address, and that its daemon runs and is not locked`,
  );
}

/** `present` is the node's address until now. */
export function withAddresses(
  before: SavedState,
  request: Pick<ReconnectRequest, "advertiseAddr" | "dataPathAddr">,
  present: string,
  interfaces = ownInterfaces(),
): SavedState {
  const dataPathAddr =
    resolveDataPathAddr(request.dataPathAddr, interfaces) ?? dataPathAddrNow(before, interfaces);
  if (request.dataPathAddr !== "") checkFamily(dataPathAddr ?? "", before.dataPathAddr ?? present);
  const { dataPathAddr: _addr, dataPathInterface: _interface, ...kept } = before;
  if (request.advertiseAddr === "") {
    return { ...kept, ...addressFieldsOf(before.advertiseAddr, dataPathAddr) };
  }
  const { port } = parseHostPort(before.advertiseAddr || before.listenAddr, DEFAULT_MANAGER_PORT);
  const named = parseHostPort(request.advertiseAddr, port);
  if (named.port !== port) {
    throw new InvalidParameterError(`this node's port stays ${port}: name only the address`);
  }
  const host = resolveAddress(named.host, interfaces);
  checkFamily(host, present);
  const { nodeID, role, managers, listenAddr } = movedTo(before, host);
  const fields = addressFieldsOf(withPort(host, port), dataPathAddr);
  return { nodeID, role, managers, listenAddr, ...fields };
}

function checkFamily(address: string, present: string): void {
  const family = isIP(present);
  if (family === 0 || isIP(address) === family) return;
  throw new InvalidParameterError(
    `this node reaches the others over IPv${family}, and ${address} is not such an address`,
  );
}
