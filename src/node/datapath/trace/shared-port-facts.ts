/** The facts of a trace for a port that several services publish. The destination selects the service. Pure. */
import { isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import type { Table } from "../../../kernel/nft/ruleset.ts";
import type { MeshPort } from "../../../shared/mesh/mesh.ts";
import type { TracedPort, TraceQuestion } from "../../../shared/mesh/trace-result.ts";
import type { MeshView } from "../desired/mesh-view.ts";

/** A port of one service is also meant at an address at which it is not answered. */
export function isAskedFor(port: MeshPort, question: TraceQuestion): boolean {
  if (!isSamePort(port, question)) return false;
  const { sharer, boundTo = [] } = port;
  return sharer === undefined || boundTo.some((one) => isWithin(question.destination, one));
}

/** Empty for any other port. */
export function sharedPortFacts(
  { services }: MeshView,
  table: Table | undefined,
  question: TraceQuestion,
): Partial<TracedPort> {
  const sharers = services.flatMap(({ serviceName: name, ports }) =>
    ports
      .filter((port) => port.sharer !== undefined && isSamePort(port, question))
      .map((port) => ({ name, port })),
  );
  if (sharers.length === 0) return {};
  const { protocol, port: number, destination } = question;
  const head = `${protocol} . ${number} . `;
  const has = (set: string) =>
    [...(table?.sets.get(set)?.elements.keys() ?? [])].some(
      (key) => key.startsWith(head) && isWithin(destination, key.slice(head.length)),
    );
  const is6 = isOfIPv6(destination);
  return {
    held: has(is6 ? "bound_to6" : "bound_to"),
    answered: is6 ? has("shared_services6") || has("shared_relayed6") : has("shared_services"),
    others: sharers
      .filter(({ port }) => !isAskedFor(port, question))
      .map(({ name, port }) => ({ name, boundTo: port.boundTo ?? [] })),
  };
}

function isSamePort({ protocol, publishedPort }: MeshPort, question: TraceQuestion): boolean {
  return protocol === question.protocol && publishedPort === question.port;
}
