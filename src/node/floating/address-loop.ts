/** Runs the state machine of one floating address, and performs its actions one at a time. */
import { isDeepStrictEqual } from "node:util";
import { assert, unreachable } from "../../base/assert.ts";
import { type Clock, delay, type Timer } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { ConflictError, messageOf } from "../../base/errors.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type EndpointProbe, PROBE_TIMEOUT_MS } from "../../base/net/endpoint-probe.ts";
import type { FloatingStatus } from "../../shared/cluster/objects/floating-status.ts";
import { hasMAC } from "./election.ts";
import type { FlowHandover } from "./flows/handover.ts";
import {
  type Action,
  afterCount,
  afterProbe,
  askedSuccessor,
  INITIAL_STATE,
  PROBE_MS,
  type Situation,
  step,
} from "./holder-step.ts";
import type { Holdings } from "./holdings.ts";
import type { LAN, LANLink } from "./lan.ts";
import type { FloatingProgram } from "./user-program.ts";

/** The time for which the node leaves the address alone after a failure, so that the next candidate tries. */
const FAILED_MS = 5_000;
/** The time after which another user of the address is reported. Until then the gossip may still show that it is a member. */
const REPORT_AFTER_MS = 2_000;
/** The time before its end at which a probe asks again, because a network cut may end meanwhile. */
const LAST_ASK_MS = 3;
/** The number of possible holders whose hosts are probed. */
const HOSTS_MAX = 8;

const TAKEN_HERE = "another program has put it on an interface of the host";

export interface AddressLoopComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly lan: LAN;
  readonly holdings: Holdings;
  readonly flows: FlowHandover;
  readonly hostProbe: EndpointProbe;
  readonly program?: FloatingProgram | undefined;
  /** What this node knows about the address. Undefined until the kernel has the mesh. */
  readonly situation: (address: string) => Situation | undefined;
  readonly linkFor: (address: string) => LANLink | undefined;
  readonly reachesHalf: () => Promise<boolean>;
  /** The status or the readiness may have changed. */
  readonly onChange: () => void;
  readonly onTaken: () => void;
}

export class AddressLoop {
  readonly #components: AddressLoopComponents;
  readonly #address: string;
  readonly #loop: Reconciler;
  readonly #stopping = new AbortController();
  #state = INITIAL_STATE;
  #timer: Timer | undefined;
  #isReleasing = false;
  #failure: { readonly problem: string; readonly at: number } | undefined;
  #usedBy: string | undefined;
  /** Whether the host has the address without holding it. */
  #isTakenHere = false;

  constructor(components: AddressLoopComponents, address: string) {
    this.#components = components;
    this.#address = address;
    this.#loop = new Reconciler({
      clock: components.clock,
      pass: () => this.#pass(),
      onError: (error) => {
        if (this.#stopping.signal.aborted) return;
        components.log.warn("this node cannot hold a floating address", { address, error });
      },
      retryMs: FAILED_MS,
    });
  }

  markDirty(): void {
    this.#loop.markDirty();
  }

  /** Stops the loop. The keeper continues to hold the address. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loop.stop();
    this.#timer?.cancel();
  }

  /** Whether the node has the address, or still passes its connections on. */
  get isBusy(): boolean {
    return this.#isReleasing || this.#components.holdings.get(this.#address) !== undefined;
  }

  get hasJustFailed(): boolean {
    const { at = Number.NEGATIVE_INFINITY } = this.#failure ?? {};
    return this.#components.clock.monotonic() - at < FAILED_MS;
  }

  /** The index of a node that serves more of the address' ports, and should take it. */
  get successor(): number | undefined {
    return askedSuccessor(this.#state, this.#components.clock.monotonic());
  }

  get status(): FloatingStatus {
    const { holdings, linkFor } = this.#components;
    const address = this.#address;
    return {
      address,
      ...defined({
        link: linkFor(address)?.name,
        term: holdings.terms.get(address),
        usedBy: this.#usedBy,
        problem: this.#isTakenHere ? TAKEN_HERE : this.#failure?.problem,
      }),
    };
  }

  async #pass(): Promise<void> {
    const { clock, onChange } = this.#components;
    const situation = this.#components.situation(this.#address);
    if (situation === undefined) return;
    const { state, action } = step(this.#state, situation);
    // The loop repeats a failed action after a pause, and not at each event.
    if (this.hasJustFailed && action.kind !== "release") return this.#wait(FAILED_MS);
    const before = this.#state;
    this.#state = state;
    this.#noteProblems(situation, action);
    try {
      await this.#perform(action);
    } catch (error) {
      this.#state = { ...before, silentMs: 0, isProbed: false };
      this.#failure = { problem: messageOf(error), at: clock.monotonic() };
      onChange();
      throw error;
    }
    if (action.kind !== "wait") this.markDirty();
  }

  async #perform(action: Action): Promise<void> {
    if (action.kind === "wait") return this.#wait(action.ms);
    if (action.kind === "release") return await this.#release(action);
    const link = this.#components.linkFor(this.#address);
    assert(link !== undefined, "a candidate has an interface");
    switch (action.kind) {
      case "probe":
        return await this.#probe(link);
      case "probe-hosts":
        return await this.#probeHosts(action.hosts);
      case "count":
        return await this.#count();
      case "take":
        return await this.#take(link, action);
      case "set-term":
        return await this.#components.holdings.setTerm(this.#address, action.term);
      case "announce":
        return await this.#announce(link);
      default:
        return unreachable(action);
    }
  }

  #wait(ms: number | undefined): void {
    this.#timer?.cancel();
    if (ms === undefined) return;
    this.#timer = this.#components.clock.timer("floating address", ms, () => this.markDirty());
  }

  async #probe(link: LANLink): Promise<void> {
    const first = await this.#ask(link, PROBE_MS - LAST_ASK_MS);
    const answers = first.length > 0 ? first : await this.#ask(link, LAST_ASK_MS);
    const now = this.#components.clock.monotonic();
    this.#state = afterProbe(this.#state, answers, { now, tookMs: PROBE_MS });
  }

  /** Resolves with the MAC addresses of the other machines that have the address. */
  async #ask(link: LANLink, waitMs: number): Promise<readonly string[]> {
    const { lan, holdings } = this.#components;
    // A handover may outlast the loop, and must not open the LAN's sockets again.
    this.#stopping.signal.throwIfAborted();
    const macs = await lan.probe(link, this.#address, waitMs);
    // A second interface of this host in the same LAN answers too.
    return macs.filter((mac) => !holdings.links.some((own) => own.mac === mac));
  }

  async #probeHosts(hosts: readonly string[]): Promise<void> {
    const { hostProbe, clock } = this.#components;
    const asked = hosts.slice(0, HOSTS_MAX);
    const [results] = await Promise.all([
      Promise.all(asked.map((host) => hostProbe.answers(host))),
      delay(clock, "floating probe", PROBE_TIMEOUT_MS),
    ]);
    const answers = asked.filter((_, at) => results[at]);
    const probe = { now: clock.monotonic(), tookMs: PROBE_TIMEOUT_MS };
    this.#state = afterProbe(this.#state, answers, probe);
  }

  async #count(): Promise<void> {
    const { reachesHalf, clock, flows } = this.#components;
    const isHalf = await reachesHalf();
    this.#state = afterCount(this.#state, isHalf, clock.monotonic());
    if (isHalf) return;
    const delaying = flows.delayResets(this.#address);
    // A busy kernel can take seconds for the rules, and a holder has to give way at once.
    if (!this.isBusy) await delaying;
  }

  /** Resolves when the node holds the address, or another one was faster. The connections may follow later. */
  async #take(link: LANLink, { term, from, isPlanned }: Action & { kind: "take" }): Promise<void> {
    const { flows, holdings, log, program, onTaken } = this.#components;
    const address = this.#address;
    const held = Promise.withResolvers<boolean>();
    const known = this.#claimants();
    const isAnswered = async (waitMs: number) =>
      program === undefined && (await this.#ask(link, waitMs)).length > 0;
    const hasRival = term === 0 ? () => isAnswered(PROBE_MS) : undefined;
    const giveUp = (): never => {
      held.resolve(false);
      throw new ConflictError("another node has taken the address");
    };
    const assertUnclaimed = () => {
      if (!this.#claimants().isSubsetOf(known)) giveUp();
    };
    const hold = async () => {
      // A busy kernel can take seconds for the handover's rules. Meanwhile a cut may end, or another node may take the address.
      if (!isPlanned) {
        if (await isAnswered(LAST_ASK_MS)) giveUp();
        assertUnclaimed();
      }
      await holdings.take({ address, link: link.name, term }, () => this.#announce(link));
      held.resolve(true);
    };
    const isVacant = known.size === 0;
    flows
      .takeOver({ address, from, isPlanned, isVacant, hasRival, assertUnclaimed }, hold)
      .catch(held.reject);
    if (!(await held.promise)) return;
    if (program !== undefined) this.#state = { ...this.#state, burst: 0 };
    log.info("this node holds a floating address", { address, link: link.name, term });
    onTaken();
  }

  #claimants(): ReadonlySet<number> {
    const { claimants = [] } = this.#components.situation(this.#address)?.election ?? {};
    return new Set(claimants.map(({ node }) => node.index));
  }

  async #announce(link: LANLink): Promise<void> {
    const { lan, program } = this.#components;
    if (program === undefined) lan.announce(link, this.#address);
    else await program(this.#address, link.name, this.#stopping.signal);
  }

  async #release({ reason, holder }: Action & { kind: "release" }): Promise<void> {
    const { flows, holdings, log, onChange } = this.#components;
    const address = this.#address;
    log.info("this node gives a floating address up", { address, reason });
    this.#isReleasing = true;
    try {
      await flows.release(address, () => holdings.drop(address), holder);
    } finally {
      this.#isReleasing = false;
      onChange();
    }
  }

  #noteProblems({ self, election, isOnHost, now }: Situation, action: Action): void {
    const { log, program, onChange } = this.#components;
    const before = this.status;
    const { answers, answeredSince = now } = this.#state;
    const isLasting = program === undefined && now - answeredSince >= REPORT_AFTER_MS;
    const isUnknown = (mac: string) => !election.contenders.some((one) => hasMAC(one, mac));
    this.#usedBy = isLasting ? answers.find(isUnknown) : undefined;
    this.#isTakenHere = isOnHost && self.term === undefined;
    // A failure stays visible until some node holds the address.
    if (election.claimants.length > 0 && action.kind === "wait") this.#failure = undefined;
    if (this.#usedBy !== undefined && this.#usedBy !== before.usedBy) {
      log.warn("another machine uses a floating address", { ...this.status });
    }
    if (!isDeepStrictEqual(before, this.status)) onChange();
  }
}
