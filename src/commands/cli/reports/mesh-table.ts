/** Formats the daemon's answer for `weft mesh`. Pure. */

import { withPort } from "../../../base/net/host-port.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import type {
  MeshAnswer,
  MeshEndpointAnswer,
  MeshNodeAnswer,
  MeshPortAnswer,
  StateInKernel,
} from "../../../daemon/api/weft/mesh/mesh-answer.ts";
import { byReason } from "../../../shared/cluster/ports/port-texts.ts";
import { percentText } from "../../../shared/mesh/balance-text.ts";
import { portKey } from "../../../shared/mesh/mesh.ts";
import { causeLines, holderLines, ONLY_LOCAL } from "./cause-lines.ts";

/** One line for each published port on each node. */
export function describeMesh(answer: MeshAnswer): string[] {
  const head = ["SERVICE", "PORT", "NODE", "LIVE", "DRAINING", "HIDDEN", "CONNECTIONS", "KERNEL"];
  const rows = answer.Services.flatMap(({ Name, Ports }) =>
    Ports.flatMap((port) =>
      nodesOf(answer).map((node) => portRow(Name, port, node, answer.Revision)),
    ),
  );
  const table =
    rows.length === 0 ? ["no service publishes a port in the mesh"] : align([head, ...rows]);
  return [...table, ...describeProblems(answer)];
}

/** Without a manager, the other nodes were not asked. */
function nodesOf({ Nodes, Local }: MeshAnswer): readonly MeshNodeAnswer[] {
  return Local === true ? Nodes.filter(({ Answered }) => Answered) : Nodes;
}

/** The services' causes, after those limits of nodes that no cause describes. */
function describeProblems({ Floating, Nodes, Services, Local }: MeshAnswer): string[] {
  const described = new Set(
    Services.flatMap(({ Causes = [] }) => Causes)
      .filter(({ Kind }) => Kind === "port-conflict" || Kind === "closed-port")
      .flatMap(({ Ports }) => Ports),
  );
  const others = Nodes.map(({ Unanswered = [], ...node }) => ({
    ...node,
    Unanswered: Unanswered.filter(
      (one) => !described.has(portKey(one.Protocol, one.PublishedPort)),
    ),
  }));
  const balances = Services.flatMap(({ Name, Balance = [] }) =>
    Balance.map((note) => `${Name}: ${note}`),
  );
  return [
    ...(Local === true ? ["", ONLY_LOCAL] : []),
    ...holderLines(Floating),
    ...describeLimits(others),
    ...(balances.length === 0 ? [] : ["", ...balances]),
    ...Services.flatMap(({ Name, Causes }) => causeLines(Name, Causes)),
  ];
}

/** Lists the nodes that serve published ports only on some addresses, and the ports that a node does not answer. */
function describeLimits(nodes: readonly MeshNodeAnswer[]): string[] {
  const defaults = nodes.flatMap(({ Hostname, PublishDefault }) =>
    PublishDefault === undefined
      ? []
      : `${Hostname} answers only at ${placesOf(PublishDefault)}, unless a service's labels override that`,
  );
  const unanswered = nodes.flatMap(({ Hostname, Unanswered = [] }) =>
    byReason(
      Unanswered.map(({ Protocol, PublishedPort, Reason }) => ({
        protocol: Protocol,
        publishedPort: PublishedPort,
        reason: Reason,
      })),
    ).map(({ ports, reason }) => `${Hostname} does not answer ${ports}: ${reason}`),
  );
  const notes = [...defaults, ...unanswered];
  return notes.length === 0 ? [] : ["", ...notes];
}

/** For example "its addresses in 10.0.0.0/8 and those of eth1". */
function placesOf(words: readonly string[]): string {
  const networks = words.filter((word) => !isLinkName(word));
  const names = words.filter(isLinkName);
  return [
    ...(networks.length === 0 ? [] : [`its addresses in ${networks.join(", ")}`]),
    ...(names.length === 0 ? [] : [`those of ${names.join(", ")}`]),
  ].join(" and ");
}

/** One line for each endpoint, with one column for each node's kernel. */
export function describeService(answer: MeshAnswer): string[] {
  const names = new Map(answer.Nodes.map(({ ID, Hostname }) => [ID, Hostname]));
  const head = ["TASK", "PORT", "ADDRESS", "RUNS ON", "WANTED"];
  const nodes = nodesOf(answer);
  const columns = nodes.map(({ Hostname }) => Hostname);
  const rows = answer.Services.flatMap(({ Name, Ports }) =>
    Ports.flatMap((port) =>
      port.Endpoints.map((endpoint) => [
        `${Name}.${endpoint.Slot ?? endpoint.TaskID}${endpoint.Canary ? " (canary)" : ""}`,
        nameOf(port),
        endpoint.Address,
        names.get(endpoint.NodeID) ?? endpoint.NodeID,
        endpoint.Wanted,
        ...nodes.map((node) => endpointCell(endpoint, port, node)),
      ]),
    ),
  );
  const lag = nodes.map((node) => `${node.Hostname}: ${lagOf(node, answer.Revision)}`);
  const isPublished = answer.Services.some(({ Ports }) => Ports.length > 0);
  const none = isPublished
    ? "the service has no running task in the mesh"
    : "the service publishes no port in the mesh";
  const table = rows.length === 0 ? [none] : align([[...head, ...columns], ...rows]);
  return [...table, "", ...lag, ...describeProblems(answer)];
}

function portRow(
  service: string,
  port: MeshPortAnswer,
  node: MeshNodeAnswer,
  revision: number,
): string[] {
  const kernels = port.Endpoints.flatMap(({ Kernels }) => Kernels[node.ID] ?? []);
  const count = (state: StateInKernel) =>
    String(kernels.filter(({ State }) => State === state).length);
  const connections = kernels.reduce((sum, { Connections }) => sum + Connections, 0);
  const counts = [count("live"), count("draining"), count("hidden"), String(connections)];
  const cell = isUnanswered(port, node) ? "-" : "?";
  const shown = node.Answered && cell === "?" ? counts : counts.map(() => cell);
  return [service, nameOf(port), node.Hostname, ...shown, lagOf(node, revision)];
}

function endpointCell(
  { Kernels }: MeshEndpointAnswer,
  port: MeshPortAnswer,
  node: MeshNodeAnswer,
): string {
  const kernel = Kernels[node.ID];
  if (kernel === undefined) return "?";
  if (isUnanswered(port, node)) return "not answered";
  const { State, Percent, Connections } = kernel;
  const state = Percent === undefined ? State : `${State} ${percentText(Percent)}`;
  return Connections === 0 ? state : `${state}, ${Connections} conn`;
}

function isUnanswered(port: MeshPortAnswer, { Unanswered = [] }: MeshNodeAnswer): boolean {
  return Unanswered.some(
    ({ Protocol, PublishedPort, Sharer }) =>
      Protocol === port.Protocol && PublishedPort === port.PublishedPort && Sharer === port.Sharer,
  );
}

function lagOf({ Answered, Revision }: MeshNodeAnswer, revision: number): string {
  if (!Answered) return "does not answer";
  return Revision === revision ? "up to date" : `at revision ${Revision} of ${revision}`;
}

/** A shared port begins with its first address, as in `docker ps`. */
function nameOf({ Protocol, PublishedPort, TargetPort, Addresses = [] }: MeshPortAnswer): string {
  const [address, ...more] = Addresses;
  const published = address === undefined ? PublishedPort : withPort(address, PublishedPort);
  return `${published}->${TargetPort}/${Protocol}${more.length === 0 ? "" : ` (+${more.length})`}`;
}

/** Pads the cells, so that columns line up. */
export function align(rows: readonly (readonly string[])[]): string[] {
  const widths = (rows[0] ?? []).map((_, column) =>
    Math.max(...rows.map((row) => (row[column] ?? "").length)),
  );
  return rows.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("   ")
      .trimEnd(),
  );
}
