/**
 * Computes the state that this node's kernel should have. It depends only on the view and the host's facts, so equal
 * input gives an equal state in the same order.
 */

import type { Table } from "../../../kernel/nft/ruleset.ts";
import { ipv6Of } from "../../../shared/mesh/ipv6.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import { desiredNetwork, meshMTU } from "./desired-network.ts";
import type { HostFacts } from "./host-facts.ts";
import type { KernelEndpointState, KernelState } from "./kernel-state.ts";
import type { MeshView } from "./mesh-view.ts";
import { atAddresses } from "./publish-interfaces.ts";
import { endpointsByAddress, NextHops } from "./reachable-endpoints.ts";
import { fixedRules, mainTable, serviceRules } from "./rules/desired-ruleset.ts";
import type { MarkLayout } from "./rules/mark.ts";
import { markLayout } from "./rules/mark.ts";

export function desired(
  meshView: MeshView,
  facts: HostFacts,
  mark: MarkLayout = markLayout(),
): KernelState {
  const view = onHost(meshView, facts);
  const mtu = meshMTU(view, facts.uplinkMTU);
  const fixed = fixedRules(view, {
    mark,
    ...(facts.narrowestMTU < mtu ? {} : { mtu }),
    isRouter: !facts.isOurForwarding4,
    isRouter6: view.subnet6 === undefined || !facts.isOurForwarding6,
    innerBridges: facts.innerBridges,
    proxyUID: facts.proxyUID,
    tunnelAddress: facts.localAddress === undefined ? tunnelAddressOf(view.self) : undefined,
    filtersPaths: facts.filtersPaths,
    filtersPaths6: facts.filtersPaths6,
    dropsInput6: facts.dropsInput6,
    keepsUnanswered: facts.keepsUnanswered,
  });
  return stateOf(view, facts, mark, [fixed]);
}

/** The same without the rules that no service changes. A plan between two narrow views does not need them. */
export function desiredWithoutFixedRules(
  meshView: MeshView,
  facts: HostFacts,
  mark: MarkLayout = markLayout(),
): KernelState {
  return stateOf(onHost(meshView, facts), facts, mark, []);
}

/** The `endpoints` of the desired state, without the rest. */
export function desiredEndpoints(meshView: MeshView, facts: HostFacts): KernelState["endpoints"] {
  const view = onHost(meshView, facts);
  return endpointStates(view, new NextHops(view, facts.links));
}

function stateOf(
  view: MeshView,
  facts: HostFacts,
  mark: MarkLayout,
  otherRules: readonly Table[],
): KernelState {
  const hops = new NextHops(view, facts.links);
  return {
    ruleset: mainTable(...otherRules, serviceRules(view, hops)),
    network: desiredNetwork(view, hops, facts, mark),
    endpoints: endpointStates(view, hops),
  };
}

function endpointStates(view: MeshView, hops: NextHops): KernelState["endpoints"] {
  const endpoints = new Map<string, KernelEndpointState>();
  for (const [address, endpoint] of endpointsByAddress(view)) {
    if (hops.of(endpoint) === undefined) continue;
    const state = endpoint.silent === true ? "silent" : endpoint.state;
    endpoints.set(address, state);
    if (view.subnet6 === undefined || endpoint.ipv6Ports === undefined) continue;
    endpoints.set(ipv6Of(view.subnet6, view.subnet, address), state);
  }
  return endpoints;
}

/** The view with the addresses of named interfaces, and without IPv6 if the host has none. */
export function onHost(meshView: MeshView, facts: HostFacts): MeshView {
  const view = atAddresses(facts.forwarding ? meshView : refusing(meshView), facts.interfaces);
  return facts.ipv6 ? view : withoutIPv6(view);
}

/** After a boot the kernel would drop clients silently until it forwards. Refused ones can turn to another node. */
function refusing(view: MeshView): MeshView {
  const services = view.services.map(({ awaited: _awaited, ...service }) => ({
    ...service,
    endpoints: service.endpoints.map((endpoint) => ({ ...endpoint, state: "draining" as const })),
  }));
  return { ...view, services };
}

function withoutIPv6({ subnet6: _none, ...view }: MeshView): MeshView {
  return view;
}
