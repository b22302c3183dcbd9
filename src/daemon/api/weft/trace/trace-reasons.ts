/** Explains how a node handles packets for a published port. Pure. */
import { unreachable } from "../../../../base/assert.ts";
import { isWithin } from "../../../../base/net/ip-address.ts";
import { isLinkName } from "../../../../base/net/link-name.ts";
import { balanceNotes } from "../../../../shared/mesh/balance-text.ts";
import type {
  KnownConnection,
  Outcome,
  TracedPort,
  TraceQuestion,
} from "../../../../shared/mesh/trace-result.ts";

/** The entry node's state of the port, one line for each fact. */
export function portNotes(port: TracedPort, asked: TraceQuestion, hostname: string): string[] {
  const name = `port ${asked.port}/${asked.protocol}`;
  const { service, held, problem } = port;
  const reservation = held
    ? `${hostname} has reserved ${name}`
    : `${hostname} has not reserved ${name}`;
  const reserved = problem === undefined ? reservation : `${reservation}: ${problem}`;
  const others = (port.others ?? []).map(
    (other) => `service ${other.name} has the same port at ${other.boundTo.join(", ")}`,
  );
  const where = port.others === undefined ? "in the mesh" : `at ${asked.destination}`;
  if (service === undefined) return [reserved, `no service publishes ${name} ${where}`, ...others];
  const { allowedSources, boundTo } = service;
  return [
    reserved,
    `service ${service.name} publishes it, ${service.live} live and ${service.draining} draining endpoints${hiddenText(service)}`,
    ...balanceNotes(service.balance),
    ...(allowedSources === undefined ? [] : [`allowed clients: ${allowedSources.join(", ")}`]),
    ...(boundTo === undefined ? [] : [`answers at ${answeredText(boundTo, service.answeredAt)}`]),
    ...others,
  ];
}

/** The connection's existing state. The kernel's rules do not see its later packets. */
export function connectionNotes(known: readonly KnownConnection[], hostname: string): string[] {
  return known.map(
    ({ state, to }) =>
      `${hostname} has a connection with this client port (${state}): its packets continue to ${to}, not as described below`,
  );
}

/** The reason why the packet does not reach a task. */
export function whyNot(
  outcome: Exclude<Outcome, { kind: "task" }>,
  port: TracedPort,
  asked: TraceQuestion,
  hostname: string,
): string {
  switch (outcome.kind) {
    case "refused":
      return `${hostname} refuses the connection: ${whyRefused(port, asked)}`;
    case "dropped":
      if (port.service?.awaited === true) {
        return `${hostname} keeps the packet until the next task of service ${port.service.name} serves`;
      }
      return `${hostname} drops the packet (${outcome.in})`;
    case "gone":
      return `the packet leaves ${hostname} for the LAN with the source ${outcome.source}, because the mesh does not have its destination`;
    case "process":
      return whyProcess(port, asked, hostname);
    case "tunnel":
      return `the packet goes to ${outcome.to}, which has left the cluster`;
    default:
      return unreachable(outcome);
  }
}

function whyRefused({ service, answered, held, problem }: TracedPort, asked: TraceQuestion) {
  if (service === undefined) {
    return held
      ? "no service publishes the port now"
      : "no service publishes the port, and no process listens";
  }
  const { name, allowedSources, boundTo, answeredAt = boundTo, live, draining } = service;
  if (answeredAt !== undefined && !isAmong(answeredAt, asked.destination)) {
    const here = problem === undefined ? asked.destination : `this node: ${problem}`;
    return notAnswered(name, here);
  }
  const isClient = asked.from.kind !== "process";
  if (isClient && allowedSources !== undefined && !isAmong(allowedSources, asked.source)) {
    return `${asked.source} may not reach service ${name} (label weft.publish.allow)`;
  }
  if (live === 0)
    return `service ${name} has no live endpoint (${draining} draining${hiddenText(service)})`;
  if (!answered)
    return `its kernel does not forward the port, although service ${name} has ${live} live endpoints`;
  return `the chosen endpoint of service ${name} does not exist`;
}

function hiddenText({ hidden }: { readonly hidden?: number }): string {
  return hidden === undefined ? "" : `, and ${hidden} hidden`;
}

/** Whether the port's limits include this address of the host. */
export function isPublishedAt({ service }: TracedPort, address: string): boolean {
  const networks = service?.answeredAt ?? service?.boundTo;
  return networks === undefined || isAmong(networks, address);
}

function notAnswered(service: string, place: string): string {
  return `service ${service} is not answered at ${place} (label weft.publish.address, or else the node's --publish-default-address)`;
}

function whyProcess(port: TracedPort, asked: TraceQuestion, hostname: string) {
  const { held, problem, service } = port;
  const name = `${asked.port}/${asked.protocol}`;
  if (problem !== undefined) return `a process of ${hostname} has the port and answers: ${problem}`;
  if (service !== undefined && !isPublishedAt(port, asked.destination)) {
    return `${hostname}'s own processes get the packet, because ${notAnswered(service.name, asked.destination)}`;
  }
  if (held)
    return `the packet reaches the keeper on ${hostname}, because the rules that forward the port are missing`;
  if (service !== undefined) {
    return `${hostname}'s own processes get the packet, because Weft has not reserved the port there`;
  }
  const where = port.others === undefined ? "" : ` at ${asked.destination}`;
  return `${hostname}'s own processes get the packet, because no service publishes ${name}${where}`;
}

/** As "addresses in 10.0.0.0/8, and those of interface eth1 (now 192.168.9.1)". */
function answeredText(
  boundTo: readonly string[],
  answeredAt: readonly string[] | undefined,
): string {
  const names = boundTo.filter(isLinkName);
  const networks = boundTo.filter((word) => !isLinkName(word));
  const now = (answeredAt ?? []).filter((address) => !networks.includes(address));
  const has = now.length === 0 ? "no address on this host" : `now ${now.join(", ")}`;
  return [
    ...(networks.length === 0 ? [] : [`addresses in ${networks.join(", ")}`]),
    ...(names.length === 0 ? [] : [`those of interface ${names.join(", ")} (${has})`]),
  ].join(", and ");
}

function isAmong(networks: readonly string[], address: string): boolean {
  return networks.some((network) => isWithin(address, network));
}
