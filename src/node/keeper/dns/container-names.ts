/** Answers names in the network namespaces of containers that are in an overlay network. */
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Random } from "../../../base/random.ts";
import { Serial } from "../../../base/serial.ts";
import type { KeeperState } from "../keeper-state.ts";
import { ContainerNamespace, isNamespace } from "./container-namespace.ts";
import type { SearchScope } from "./lookup.ts";
import { networkSetID } from "./name-sets.ts";
import type { NameStore } from "./name-store.ts";
import { SandboxResolver } from "./sandbox-resolver.ts";

export interface ContainerNamesComponents {
  readonly names: NameStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/**
 * How often a new container's namespace is looked for. The Engine creates it some time after Join, and then sets
 * up its own resolver for tens of milliseconds before the container's process runs.
 */
const LOOK_MS = 3;
/** After this time a container that has not started is looked for less often. */
const TIMEOUT_MS = 30_000;
const SLOW_LOOK_MS = 500;

interface PendingContainer {
  readonly since: number;
  /** Whether a problem with this container was logged. */
  isLogged: boolean;
}

export class ContainerNames {
  readonly #components: ContainerNamesComponents;
  readonly #serial = new Serial();
  readonly #resolvers = new Map<string, SandboxResolver>();
  /** Containers without name resolution so far. */
  readonly #pending = new Map<string, PendingContainer>();
  /** By sandbox. */
  #networks: ReadonlyMap<string, ContainerNetworks> = new Map();
  #look: Timer | undefined;

  constructor(components: ContainerNamesComponents) {
    this.#components = components;
  }

  /**
   * Resolves when all containers of this state that have a namespace can resolve names, and no others. The rest
   * follow when they get a namespace. A failure is logged, and that container uses the Engine's resolver until a
   * retry succeeds.
   */
  follow(state: KeeperState): Promise<void> {
    const { clock } = this.#components;
    this.#networks = networksOf(state);
    for (const sandbox of this.#pending.keys()) {
      if (!this.#networks.has(sandbox)) this.#pending.delete(sandbox);
    }
    for (const sandbox of this.#networks.keys()) {
      if (this.#resolvers.has(sandbox) || this.#pending.has(sandbox)) continue;
      this.#pending.set(sandbox, { since: clock.monotonic(), isLogged: false });
    }
    return this.#serial.run(async () => {
      for (const [sandbox, resolver] of this.#resolvers) {
        if (this.#networks.has(sandbox)) continue;
        this.#resolvers.delete(sandbox);
        resolver.restore();
        await resolver.close();
      }
      // Loads the libraries before the container's process exists. If this fails, so does each container below,
      // which is logged.
      if (this.#pending.size > 0) await ContainerNamespace.prepare().catch(() => {});
      await this.#answerPending();
    });
  }

  /**
   * With `handedOver`, another keeper answers in the same namespaces. Otherwise the Engine's resolver does.
   */
  async stop({ handedOver }: { readonly handedOver: boolean }): Promise<void> {
    this.#pending.clear();
    this.#look?.cancel();
    await this.#serial.run(async () => {
      for (const resolver of this.#resolvers.values()) {
        if (!handedOver) resolver.restore();
        await resolver.close();
      }
      this.#resolvers.clear();
    });
  }

  async #answerPending(): Promise<void> {
    for (const [sandbox, pending] of this.#pending) {
      if (!isNamespace(sandbox)) continue;
      try {
        await this.#answer(sandbox);
        this.#pending.delete(sandbox);
      } catch (error) {
        const { log } = this.#components;
        if (!pending.isLogged) {
          log.error("a container cannot resolve the names of its networks", { sandbox, error });
        }
        pending.isLogged = true;
      }
    }
    this.#look?.cancel();
    this.#look = this.#pending.size === 0 ? undefined : this.#nextLook();
  }

  async #answer(sandbox: string): Promise<void> {
    const { clock, random, log } = this.#components;
    const scope = () => this.#scopeOf(sandbox);
    const resolver = await SandboxResolver.open(sandbox, { clock, random, log, scope });
    try {
      resolver.redirect();
    } catch (error) {
      await resolver.close();
      throw error;
    }
    this.#resolvers.set(sandbox, resolver);
  }

  #nextLook(): Timer {
    const { clock } = this.#components;
    const isUrgent = [...this.#pending.values()].some(
      ({ since, isLogged }) => !isLogged && clock.monotonic() - since < TIMEOUT_MS,
    );
    return clock.timer("keeper.dns.namespaces", isUrgent ? LOOK_MS : SLOW_LOOK_MS, () => {
      void this.#serial.run(() => this.#answerPending());
    });
  }

  #scopeOf(sandbox: string): SearchScope {
    const { names } = this.#components;
    const { vnis, addresses: client } = this.#networks.get(sandbox) ?? NO_NETWORKS;
    const sets = vnis.flatMap((vni) => names.get(networkSetID(vni)) ?? []);
    const inOrder =
      sets.length < 2 ? sets : sets.toSorted((a, b) => (a.suffix < b.suffix ? -1 : 1));
    return { sets: inOrder, zone: false, client };
  }
}

/** The overlay networks of a container, and its addresses there. */
interface ContainerNetworks {
  readonly vnis: readonly number[];
  readonly addresses: ReadonlySet<string>;
}

const NO_NETWORKS: ContainerNetworks = { vnis: [], addresses: new Set() };

function networksOf({ endpoints }: KeeperState): ReadonlyMap<string, ContainerNetworks> {
  const networks = new Map<string, ContainerNetworks>();
  for (const { vni, sandboxKey, state, address, addressIPv6 = address } of endpoints.values()) {
    if (vni === undefined || sandboxKey === undefined || state !== "joined") continue;
    const { vnis, addresses } = networks.get(sandboxKey) ?? NO_NETWORKS;
    networks.set(sandboxKey, {
      vnis: [...vnis, vni],
      addresses: new Set([...addresses, address, addressIPv6]),
    });
  }
  return networks;
}
