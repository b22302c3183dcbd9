/** Answers names in the network namespaces of containers that are in an overlay network. */
import type { Clock, Timer } from "../../../base/clock.ts";
import { Rotation } from "../../../base/data/rotation.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Random } from "../../../base/random.ts";
import { Serial } from "../../../base/serial.ts";
import {
  GENERATION_POLL_MS,
  POLLED_CONTAINERS_MAX,
} from "../../../kernel/nft/container-generation.ts";
import { isNamespace, whenNamespace } from "../../../kernel/system/namespace-file.ts";
import type { KeeperState } from "../keeper-state.ts";
import { ContainerNamespace } from "./container-namespace.ts";
import { inSearchOrder, type SearchScope } from "./lookup.ts";
import { networkSetID } from "./name-sets.ts";
import type { NameStore } from "./name-store.ts";
import { TABLE } from "./redirect.ts";
import { SandboxResolver } from "./sandbox-resolver.ts";

export interface ContainerNamesComponents {
  readonly names: NameStore;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

/** The pause after a container has not got its resolver. */
const RETRY_MS = 500;

interface PendingContainer {
  /** Whether a problem with this container was logged. */
  isLogged: boolean;
  /** The wait for its namespace, or for the next try. Before version 28 the Engine creates the namespace after Join. */
  wait?: Timer;
}

export class ContainerNames {
  readonly #components: ContainerNamesComponents;
  readonly #serial = new Serial();
  readonly #resolvers = new Map<string, SandboxResolver>();
  /** Containers without name resolution so far. */
  readonly #pending = new Map<string, PendingContainer>();
  /** The containers' networks, by sandbox. */
  #networks: ReadonlyMap<string, ContainerNetworks> = new Map();
  readonly #polled = new Rotation(POLLED_CONTAINERS_MAX);
  #pollTimer: Timer | undefined;
  /** Resolvers whose last poll has logged a line. The next lines follow after a poll without one. */
  readonly #logged = new WeakSet<SandboxResolver>();

  constructor(components: ContainerNamesComponents) {
    this.#components = components;
  }

  /**
   * Resolves when all containers of this state that have a namespace can resolve names, and no others. The rest
   * follow when they get a namespace. A failure is logged, and that container uses the Engine's resolver until a
   * retry succeeds.
   */
  follow(state: KeeperState): Promise<void> {
    this.#networks = networksOf(state);
    for (const [sandbox, { wait }] of this.#pending) {
      if (this.#networks.has(sandbox)) continue;
      wait?.cancel();
      this.#pending.delete(sandbox);
    }
    for (const sandbox of this.#networks.keys()) {
      if (this.#resolvers.has(sandbox) || this.#pending.has(sandbox)) continue;
      this.#pending.set(sandbox, { isLogged: false });
    }
    return this.#serial.run(async () => {
      for (const [sandbox, resolver] of this.#resolvers) {
        if (this.#networks.has(sandbox)) continue;
        this.#resolvers.delete(sandbox);
        resolver.restore();
        await resolver.close();
      }
      if (this.#pending.size > 0) ContainerNamespace.prepare();
      for (const sandbox of this.#pending.keys()) await this.#answerOrWait(sandbox);
    });
  }

  /** Stops answering. With `handedOver`, another keeper answers in the same namespaces. Otherwise the Engine's resolver does. */
  async stop({ handedOver }: { readonly handedOver: boolean }): Promise<void> {
    for (const { wait } of this.#pending.values()) wait?.cancel();
    this.#pending.clear();
    await this.#serial.run(async () => {
      this.#pollTimer?.cancel();
      this.#pollTimer = undefined;
      for (const resolver of this.#resolvers.values()) {
        if (!handedOver) resolver.restore();
        await resolver.close();
      }
      this.#resolvers.clear();
    });
  }

  async #answerOrWait(sandbox: string): Promise<void> {
    const { clock, log } = this.#components;
    const pending = this.#pending.get(sandbox);
    if (pending === undefined) return;
    const again = () => void this.#serial.run(() => this.#answerOrWait(sandbox));
    pending.wait?.cancel();
    if (!isNamespace(sandbox)) {
      pending.wait = whenNamespace(clock, sandbox, again);
      return;
    }
    try {
      await this.#answer(sandbox);
      this.#pending.delete(sandbox);
    } catch (error) {
      if (!pending.isLogged) {
        log.error("a container cannot resolve the names of its networks", { sandbox, error });
      }
      pending.isLogged = true;
      pending.wait = clock.timer("keeper.dns.retry", RETRY_MS, again);
    }
  }

  async #answer(sandbox: string): Promise<void> {
    const { clock, random, log } = this.#components;
    let stack: string | undefined;
    const scope = () => {
      const present = this.#scopeOf(sandbox, stack);
      stack = present.stack;
      return present;
    };
    const resolver = await SandboxResolver.open(sandbox, {
      clock,
      random,
      log,
      scope,
    });
    try {
      resolver.redirect();
    } catch (error) {
      await resolver.close();
      throw error;
    }
    this.#resolvers.set(sandbox, resolver);
    this.#pollLater();
  }

  #pollLater(): void {
    if (this.#resolvers.size === 0) return;
    this.#pollTimer ??= this.#components.clock.timer("keeper.dns.rules", GENERATION_POLL_MS, () => {
      this.#pollTimer = undefined;
      for (const [sandbox, resolver] of this.#polled.take(this.#resolvers))
        this.#repair(sandbox, resolver);
      this.#pollLater();
    });
  }

  #repair(sandbox: string, resolver: SandboxResolver): void {
    const warn = (message: string, fields: Readonly<Record<string, unknown>>) => {
      if (!this.#logged.has(resolver)) this.#components.log.warn(message, fields);
      this.#logged.add(resolver);
    };
    try {
      if (resolver.repair() === "intact") return void this.#logged.delete(resolver);
      const drift = `in the container ${sandbox}: table ${TABLE} was missing or changed`;
      warn("a difference in the kernel's state was repaired", { drift });
    } catch (error) {
      // The container may have ended.
      if (isNamespace(sandbox))
        warn("cannot repair a container's rules for names", { sandbox, error });
    }
  }

  /**
   * The names that a container may see. A task keeps its `lastStack` after managers have given it up, because it may still
   * run.
   */
  #scopeOf(sandbox: string, lastStack: string | undefined): SearchScope {
    const { names } = this.#components;
    const { links, addresses: client } = this.#networks.get(sandbox) ?? NO_NETWORKS;
    const sets = links.flatMap(({ set }) => names.get(set) ?? []);
    const [stack = lastStack] = links.flatMap(
      ({ set, address }) => names.get(set)?.stackAt(address) ?? [],
    );
    return { sets: inSearchOrder(sets, stack), zone: false, client, stack };
  }
}

/** The overlay networks of a container, and its addresses there. */
interface ContainerNetworks {
  /** The ID of each network's names, and the container's IPv4 address there. Networks may overlap. */
  readonly links: readonly { readonly set: string; readonly address: string }[];
  readonly addresses: ReadonlySet<string>;
}

const NO_NETWORKS: ContainerNetworks = { links: [], addresses: new Set() };

function networksOf({ endpoints }: KeeperState): ReadonlyMap<string, ContainerNetworks> {
  const networks = new Map<string, ContainerNetworks>();
  for (const { vni, sandboxKey, state, address, addressIPv6 = address } of endpoints.values()) {
    if (vni === undefined || sandboxKey === undefined || state !== "joined") continue;
    const { links, addresses } = networks.get(sandboxKey) ?? NO_NETWORKS;
    networks.set(sandboxKey, {
      links: [...links, { set: networkSetID(vni), address }],
      addresses: new Set([...addresses, address, addressIPv6]),
    });
  }
  return networks;
}
