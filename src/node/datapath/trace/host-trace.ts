/**
 * Traces the first packet of a new connection through one node's kernel, in its actual and its desired state. The
 * result has each possible path with the facts that explain it. Pure.
 */

import { defined } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import type { Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { LINK, TABLE } from "../../../shared/mesh/kernel-names.ts";
import type { MeshBalance, MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import {
  type HostTrace,
  PATHS_MAX,
  type Probe,
  type TracedBalance,
  type TracedPath,
  type TracedPort,
  type TraceQuestion,
} from "../../../shared/mesh/trace-result.ts";
import { type KernelState } from "../desired/kernel-state.ts";
import type { LocalLink, MeshView } from "../desired/mesh-view.ts";
import { addressesAt, type InterfaceAddresses } from "../desired/publish-interfaces.ts";
import { type TracedHost, trace } from "./packet-trace.ts";
import { isAskedFor, sharedPortFacts } from "./shared-port-facts.ts";

export interface HostFactsForTrace {
  readonly view: MeshView;
  readonly actual: KernelState;
  readonly wanted: KernelState;
  /** All addresses of the host. */
  readonly addresses: readonly string[];
  /** Addresses of the interfaces that the view names. */
  readonly interfaces: InterfaceAddresses;
}

export function hostTrace(facts: HostFactsForTrace, question: TraceQuestion): HostTrace {
  const { view, actual, wanted } = facts;
  const ruleset = withTexts(actual.ruleset, wanted.ruleset);
  const { ways, endpoints } = pathsOf({ ...actual, ruleset }, facts, question);
  const expected = pathsOf(wanted, facts, question);
  const isSame = JSON.stringify(ways) === JSON.stringify(expected.ways);
  return {
    revision: view.revision,
    port: tracedPort(facts, ruleset.get(TABLE), question),
    endpoints,
    ways,
    ...(isSame ? {} : { wanted: expected.ways }),
    unknown: unknownChains(ruleset),
  };
}

function pathsOf(
  state: KernelState,
  { view, addresses }: HostFactsForTrace,
  question: TraceQuestion,
): Pick<HostTrace, "endpoints" | "ways"> {
  const node = { ...view.self, addresses: [...view.self.addresses, ...addresses] };
  const host: TracedHost = { node, state };
  const probe = probeOf(view, question);
  let [endpoints, canaryPercent] = [1, 0];
  const walk = (index: number, toCanary = false): TracedPath => {
    const isForCanary = (percent: number) => {
      canaryPercent = percent;
      return toCanary;
    };
    const choose = (n: number) => {
      endpoints = n;
      return index % n;
    };
    const { steps, outcome } = trace([host], probe, choose, view.peers, isForCanary);
    return { steps, outcome };
  };
  const ways = [walk(0)];
  while (ways.length < Math.min(endpoints, PATHS_MAX)) ways.push(walk(ways.length));
  if (canaryPercent === 0) return { endpoints, ways };
  const percent = (100 - canaryPercent) / endpoints;
  const stable = percent === 0 ? [] : ways.slice(0, PATHS_MAX - 1);
  const canary = { ...walk(0, true), percent: canaryPercent };
  return { endpoints, ways: [canary, ...stable.map((way) => ({ ...way, percent }))] };
}

function probeOf({ self, localLinks }: MeshView, question: TraceQuestion): Probe {
  const { from, clientPort: _asked, ...packet } = question;
  const host = self.nodeID;
  switch (from.kind) {
    case "process":
      return { ...packet, from: { process: host } };
    case "uplink":
      return { ...packet, from: { host, link: "uplink" } };
    case "tunnel":
      return { ...packet, from: { host, link: LINK, etherSource: from.etherSource } };
    case "task": {
      const isIts = ({ address, address6 }: LocalLink) =>
        [address, address6].includes(from.address);
      const link = localLinks.find(isIts)?.link;
      return { ...packet, from: { host, link: link ?? "uplink" } };
    }
  }
}

function tracedPort(
  { view, interfaces }: HostFactsForTrace,
  table: Table | undefined,
  question: TraceQuestion,
): TracedPort {
  const { protocol, port, destination } = question;
  const has = (set: string) => table?.sets.get(set)?.elements.has(`${protocol} . ${port}`) === true;
  const facts = {
    held: has("reserved_ports"),
    answered: has(isOfIPv6(destination) ? "answered" : "services"),
    ...sharedPortFacts(view, table, question),
  };
  for (const { serviceID, serviceName, ports, endpoints, awaited, balance } of view.services) {
    const found = ports.find((one) => isAskedFor(one, question));
    if (found === undefined) continue;
    const { allowedSources, boundTo, sharer } = found;
    const count = (state: MeshEndpoint["state"]) =>
      endpoints.filter((endpoint) => endpoint.state === state && endpoint.silent !== true).length;
    const hidden = endpoints.filter(({ silent }) => silent === true).length;
    const service = {
      id: serviceID,
      name: serviceName,
      live: count("live"),
      draining: count("draining"),
      ...(hidden === 0 ? {} : { hidden }),
      ...defined({ sharer }),
      ...defined({ awaited, allowedSources, boundTo, balance: balance && withoutZones(balance) }),
      ...(boundTo?.some(isLinkName) === true
        ? { answeredAt: addressesAt(boundTo, interfaces) }
        : {}),
    };
    return { ...facts, service };
  }
  return facts;
}

function withoutZones({ zones: _zones, ...balance }: MeshBalance): TracedBalance {
  return balance;
}

/** A ruleset that was read back has only the rules' ids. The desired rules supply their text. */
function withTexts(actual: Ruleset, known: Ruleset): Ruleset {
  const texts = new Map<string, string>();
  for (const { chains } of known.values()) {
    for (const { rules } of chains.values()) for (const { id, text } of rules) texts.set(id, text);
  }
  const withText = (table: Table): Table => ({
    sets: table.sets,
    chains: new Map(
      [...table.chains].map(([name, chain]) => [
        name,
        { ...chain, rules: chain.rules.map(({ id }) => ({ id, text: texts.get(id) ?? "" })) },
      ]),
    ),
  });
  return new Map([...actual].map(([name, table]) => [name, withText(table)]));
}

function unknownChains(ruleset: Ruleset): readonly string[] {
  return [...ruleset].flatMap(([table, { chains }]) =>
    [...chains].flatMap(([name, { rules }]) =>
      rules.some(({ text }) => text === "") ? [`${table} ${name}`] : [],
    ),
  );
}
