/**
 * The agent's connection to the keeper. It keeps the table of facts up to date with the keeper's endpoints and reserved ports.
 * These facts stay while the keeper is away, since its links and sockets stay as well.
 */

import { type Clock, delay, within } from "../../base/clock.ts";
import { onceForEach } from "../../base/data/memo.ts";
import { isTemporary } from "../../base/errors.ts";
import { Reconciler, type Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { Serial } from "../../base/serial.ts";
import type { Engine } from "../engine/engine.ts";
import type {
  KeeperClient,
  KeeperEndpoint,
  KeeperEvent,
  PortRequest,
  PortResult,
} from "../keeper/protocol.ts";
import { reservationKey } from "../keeper/protocol.ts";
import { Backoff } from "./backoff.ts";
import type { FactsOf } from "./facts.ts";
import type { NameSet } from "./mesh/answered-names.ts";
import { NamePublisher } from "./mesh/name-publisher.ts";

/** The agent waits this long for the Engine's records. Then it uses the endpoints that the keeper has. */
const RESTORE_MS_MAX = 2_000;

export interface KeeperLinkComponents {
  readonly engine: Pick<Engine, "pluginRecords">;
  readonly facts: FactsOf<"KeeperLink">;
  readonly keeper: KeeperClient;
  /** Starts a keeper if none answers. Called before each connection. */
  readonly ensureKeeper: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Logger;
}

export type PortResults = ReadonlyMap<string, PortResult>;

export class KeeperLink implements Startable {
  readonly #components: KeeperLinkComponents;
  readonly #stopping = new AbortController();
  #following: Promise<void> | undefined;
  /** The last request to the running keeper, as sorted keys. Undefined for a keeper that has had none. */
  #requested: string | undefined;
  /** The last address for probes that the running keeper has got. */
  #probes: { readonly address: string | undefined } | undefined;
  /** The endpoints of the last confirmation. */
  #confirmed: ReadonlySet<string> = new Set();
  readonly #portCalls = new Serial();
  readonly #names: NamePublisher;
  readonly #nameCalls = new Serial();
  readonly #restoring: Reconciler;

  constructor(components: KeeperLinkComponents) {
    this.#components = components;
    this.#names = new NamePublisher(components.keeper, components.log);
    const { facts, clock, log } = components;
    this.#restoring = new Reconciler({
      clock,
      pass: () => this.#restore(),
      onError: (error) => log.debug("the keeper does not get the Engine's records yet", { error }),
    });
    facts.watch(["engineContact"], () => this.#restoring.markDirty());
  }

  start(): void {
    this.#following ??= this.#follow();
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    // An Engine that hangs must not delay the stop.
    void this.#restoring.stop();
    await this.#following;
    await this.#portCalls.idle();
    await this.#nameCalls.idle();
  }

  /**
   * Has the keeper reserve exactly these ports and resolves with the result. `ports` is called when earlier requests are done.
   * The same request again does not reach the keeper.
   */
  reservePorts(ports: () => readonly PortRequest[]): Promise<PortResults> {
    return this.#portCalls.run(() => this.#reserve(ports()));
  }

  /** Resolves when the keeper answers with the names of these sets and no others. One call runs at a time. */
  publishNames(sets: () => readonly NameSet[]): Promise<void> {
    return this.#nameCalls.run(() => this.#names.publish(sets()));
  }

  /** Lets the containers of these endpoints start. Never rejects, because the keeper's wait has a limit. */
  async confirmEndpoints(endpoints: readonly KeeperEndpoint[]): Promise<void> {
    const { keeper, log } = this.#components;
    const endpointIDs = endpoints
      .filter(({ state, vni }) => state === "joined" && vni !== undefined)
      .map(({ endpointID }) => endpointID);
    if (endpointIDs.every((id) => this.#confirmed.has(id))) return;
    this.#confirmed = new Set(endpointIDs);
    await keeper
      .confirmEndpoints(endpointIDs)
      .catch((error: unknown) => log.debug("the keeper gets no confirmation", { error }));
  }

  /** Never rejects. Without that listener the node works as before, and never counts as hung. */
  async answerProbes(address: string | undefined): Promise<void> {
    const { keeper, log } = this.#components;
    if (this.#probes !== undefined && this.#probes.address === address) return;
    this.#probes = { address };
    await keeper.answerProbes(address).catch((error: unknown) => {
      if (isTemporary(error)) this.#probes = undefined;
      else log.warn("other nodes cannot notice if this host hangs", { error });
    });
  }

  async #reserve(ports: readonly PortRequest[]): Promise<PortResults> {
    const { facts, keeper } = this.#components;
    const requested = requestText(ports);
    if (requested === this.#requested) return facts.now.portResults;
    const portResults = await keeper.reservePorts(ports);
    this.#requested = requested;
    this.#setResults(portResults);
    return facts.now.portResults;
  }

  async #follow(): Promise<void> {
    const { keeper, ensureKeeper, clock, log } = this.#components;
    const { signal } = this.#stopping;
    const backoff = new Backoff();
    while (!signal.aborted) {
      try {
        await ensureKeeper();
        this.#resumeSignals();
        // A task without an endpoint loses its connections, so the keeper gets the missing ones first.
        this.#restoring.markDirty();
        await within(clock, RESTORE_MS_MAX, this.#restoring.idle());
        for await (const event of keeper.events(signal)) {
          backoff.reset();
          this.#onEvent(event);
        }
      } catch (error) {
        if (!signal.aborted) log.warn("the keeper does not answer", { error });
      }
      // The next keeper may lack the last requests.
      this.#requested = undefined;
      this.#probes = undefined;
      this.#names.forget();
      await delay(clock, "keeper-retry", backoff.next(), signal).catch(() => {});
    }
  }

  /** Gives the keeper the Engine's networks and endpoints, which its file may lack. */
  async #restore(): Promise<void> {
    const { facts, keeper, engine } = this.#components;
    if (facts.now.engineContact.state === "away") return;
    const joined = (await keeper.status()).endpoints.filter(({ state }) => state === "joined");
    const known = new Set(joined.map(({ endpointID }) => endpointID));
    await keeper.restore(await engine.pluginRecords(known));
  }

  /** A new keeper does not follow the Engine yet. The worker makes the same call when the Engine returns. */
  #resumeSignals(): void {
    const { facts, keeper, log } = this.#components;
    if (facts.now.engineContact.state !== "answers") return;
    keeper
      .followSignals()
      .catch((error: unknown) => log.debug("the keeper does not follow the Engine", { error }));
  }

  #onEvent(event: KeeperEvent): void {
    if (event.kind === "endpoints") {
      this.#components.facts.set("endpoints", event.endpoints);
      return;
    }
    // Another daemon has asked for other ports, or the keeper lost them: the next pass repeats its request.
    if (requestText(event.ports) !== this.#requested) this.#requested = undefined;
    this.#setResults(event.ports);
  }

  #setResults(portResults: readonly PortResult[]): void {
    const byKey = new Map(portResults.map((result) => [reservationKey(result), result]));
    this.#components.facts.set("portResults", byKey);
  }
}

/** Keys of the ports that the keeper has reserved, without those that another process has. */
export const reservedKeys = onceForEach(
  (portResults: PortResults): ReadonlySet<string> =>
    new Set([...portResults].filter(([, { state }]) => state === "held").map(([key]) => key)),
);

/** Sorted keys. Most lists are the same object as before. */
const requestText = onceForEach((ports: readonly PortRequest[]) =>
  ports
    .map((port) => [reservationKey(port), ...(port.boundTo ?? [])].join())
    .sort()
    .join(" "),
);
