/** `/weft/floating` shows and moves floating addresses. Every member answers from its gossip, also without a manager. */
import { defined } from "../../../../base/data/defined.ts";
import { ConflictError, NotFoundError, UnavailableError } from "../../../../base/errors.ts";
import { canonicalAddress } from "../../../../base/net/ip-address.ts";
import { findAmong } from "../../../../manager/store/queries/finders.ts";
import type { FloatingAccess } from "../../../../shared/mesh/floating-report.ts";
import type { GossipReport } from "../../../../shared/mesh/gossip-report.ts";
import type { NodeBackend } from "../../request/backend.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import type {
  FloatingAddressAnswer,
  FloatingAnswer,
  FloatingNodeAnswer,
} from "./floating-answer.ts";

export async function listFloating({ context: { backend } }: ApiCall): Promise<Answer> {
  accessOf(backend);
  const body: FloatingAnswer = { Addresses: floatingAddresses(backend) };
  return { status: 200, body };
}

export async function postFloatingMove({ context: { backend }, query }: ApiCall): Promise<Answer> {
  const access = accessOf(backend);
  const { Address: address } = findAddress(backend, query.get("address") ?? "");
  const members = (backend.member()?.gossip().members ?? []).map((one) => ({
    ...one,
    id: one.nodeID,
  }));
  const node = findAmong("node", members, query.get("node") ?? "", ({ hostname }) => [hostname]);
  await access.waitForDaemons(address, node.id);
  const found = findAddress(backend, address);
  if (found.Holder?.ID === node.id) return { status: 200, body: {} };
  const refusal = refusalOf(backend, found, node.id);
  const what = `${address} cannot move to ${node.hostname}`;
  if (refusal !== undefined) throw new ConflictError(`${what}: ${refusal}`);
  if (await access.move(address, node.id)) return { status: 200, body: {} };
  throw new UnavailableError(`${what}: the node has not taken it in time. Its log has the reason`);
}

/** All floating addresses, or those of one service. */
export function floatingAddresses(
  backend: NodeBackend,
  serviceName?: string,
): readonly FloatingAddressAnswer[] {
  const reports = (backend.member()?.floating.list() ?? []).filter(
    ({ serviceNames }) => serviceName === undefined || serviceNames.includes(serviceName),
  );
  if (reports.length === 0) return [];
  const hostnames = new Map(
    backend
      .member()
      ?.gossip()
      .members.map((one) => [one.nodeID, one.hostname]),
  );
  return reports.map(({ address, holder, candidates, obstacles, serviceNames }) => {
    const unserved = new Map(
      obstacles.map(({ nodeID, ports, reason }) => [nodeID, { Ports: ports, Reason: reason }]),
    );
    const named = (ID: string): FloatingNodeAnswer => ({
      ID,
      Hostname: hostnames.get(ID) || ID,
      ...defined({ Unserved: unserved.get(ID) }),
    });
    return {
      Address: address,
      ...defined({ Holder: holder === undefined ? undefined : named(holder) }),
      Standby: candidates.filter((nodeID) => nodeID !== holder).map(named),
      Services: serviceNames.toSorted(),
    };
  });
}

function findAddress(backend: NodeBackend, typed: string): FloatingAddressAnswer {
  const address = canonicalAddress(typed);
  const found = floatingAddresses(backend).find(({ Address }) => Address === address);
  if (found !== undefined) return found;
  throw new NotFoundError(`no service has the floating address '${typed}'`);
}

function refusalOf(
  backend: NodeBackend,
  { Holder, Standby }: FloatingAddressAnswer,
  nodeID: string,
): string | undefined {
  if (Holder === undefined) return "no node holds it. 'weft why' on a manager has the reason";
  const isMissingInGossip = ({ nodeID: id, state }: GossipReport["members"][number]) =>
    id === Holder.ID && state !== "alive";
  if (backend.member()?.gossip().members.some(isMissingInGossip) === true) {
    return `the daemon of its holder ${Holder.Hostname} does not answer`;
  }
  const target = Standby.find(({ ID }) => ID === nodeID);
  if (target === undefined) {
    return "a holder needs an interface in its subnet, and a running daemon";
  }
  const { Ports = 0, Reason } = target.Unserved ?? {};
  if ([Holder, ...Standby].some(({ Unserved }) => (Unserved?.Ports ?? 0) < Ports)) {
    return `the node would pass it on to one that serves more ports (${Reason})`;
  }
  const node = backend
    .member()
    ?.agent.queries.ownKernel()
    ?.mesh.nodes.find((one) => one.nodeID === nodeID);
  return node?.drained === true ? "the node is drained, and would pass it on" : undefined;
}

function accessOf(backend: NodeBackend): FloatingAccess {
  const access = backend.member()?.floating;
  if (access === undefined) throw new UnavailableError("This node is not part of a swarm");
  return access;
}
