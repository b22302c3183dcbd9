/** The cluster's networks on this node's Engine: made before a task needs one, removed when no task does. */

import { defined } from "../../base/data/defined.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { isTerminal, type NetworkAttachment } from "../../shared/cluster/objects.ts";
import {
  attachedNetwork,
  ingressOf,
  type Mesh,
  type MeshNetwork,
  tunnelAddressOf,
} from "../../shared/mesh/mesh.ts";
import { encryptionOverhead } from "../datapath/index.ts";
import type { Engine, PlaceholderNetwork } from "../engine/engine.ts";
import type { FactReader, NodeFacts } from "./facts.ts";

/** A network that still has a container is tried again after this. */
const RETRY_MS = 10_000;

/**
 * The network of an attachment as the Engine must have it. Undefined until managers have sent it. `ipv6`: the mesh has IPv6
 * on this host.
 */
export function placeholderNetworkOf(
  mesh: Mesh | undefined,
  wanted: NetworkAttachment["network"],
  ipv6: boolean,
): PlaceholderNetwork | undefined {
  const network = attachedNetwork(mesh, wanted);
  if (network === undefined) return undefined;
  const { networkID, name, subnets, vni, mtu } = network;
  if (network.kind === "ingress") {
    const used = ipv6 ? subnets : subnets.slice(0, 1);
    return name === wanted.name ? { name, subnets: used, ...defined({ mtu }) } : undefined;
  }
  const { internal } = network;
  const overhead = encryptionOverheadIn(mesh, network);
  return {
    name,
    subnets,
    overlay: { networkID, vni, internal },
    ...defined({ mtu, encryptionOverhead: overhead }),
  };
}

/** The bytes by which the network's MTU is below that of the mesh's tunnel, which may be encrypted too. */
function encryptionOverheadIn(
  mesh: Mesh | undefined,
  { encrypted }: MeshNetwork,
): number | undefined {
  const [node] = mesh?.nodes ?? [];
  if (mesh === undefined || node === undefined || encrypted !== true) return undefined;
  return ingressOf(mesh).encrypted === true ? undefined : encryptionOverhead(tunnelAddressOf(node));
}

export interface NetworkSweeperComponents {
  readonly facts: FactReader;
  readonly engine: Engine;
  readonly log: Logger;
}

/** Removes networks from the Engine that no task of this node uses. */
export class NetworkSweeper {
  readonly #components: NetworkSweeperComponents;
  readonly #loop: Reconciler;
  /** Names of the networks at the last change. */
  #wanted: string | undefined;

  constructor(components: NetworkSweeperComponents) {
    this.#components = components;
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => components.log.debug("an unused network is not removed yet", { error }),
      retryMs: RETRY_MS,
    });
    const { facts } = components;
    facts.watch(["mesh", "tasks"], () => this.#onChange());
    // The Engine may still have networks from long ago.
    facts.watch(["engineContact"], () => {
      if (facts.now.engineContact.state === "answers") this.#loop.markDirty();
    });
  }

  stop(): Promise<void> {
    return this.#loop.stop();
  }

  idle(): Promise<void> {
    return this.#loop.idle();
  }

  #onChange(): void {
    const { mesh, tasks } = this.#components.facts.now;
    const wanted = mesh && [...namesOf(mesh), ...localNamesOf(tasks)].join("\n");
    if (wanted === this.#wanted) return;
    this.#wanted = wanted;
    this.#loop.markDirty();
  }

  async #pass(): Promise<void> {
    const { engine, facts } = this.#components;
    if (facts.now.mesh === undefined) return;
    await engine.sweepNetworks((name) => {
      const { mesh, tasks } = facts.now;
      return (
        mesh === undefined || namesOf(mesh).includes(name) || localNamesOf(tasks).includes(name)
      );
    });
  }
}

/** The networks with local drivers that tasks use until they end. */
function localNamesOf(tasks: NodeFacts["tasks"]): readonly string[] {
  return [...tasks.values()]
    .filter(({ status }) => !isTerminal(status.state))
    .flatMap(({ task }) => (task.localNetworks ?? []).map(({ name }) => name));
}

function namesOf({ networks }: Mesh): readonly string[] {
  const present = networks.filter((network) => network.kind !== "ingress" || !network.removed);
  return present.map(({ name }) => name);
}
