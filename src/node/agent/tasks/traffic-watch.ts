/**
 * Waits until a starting task listens on its ports, and until the connections of a stopping task are done. Polls the
 * task's sockets. Each wait has a time limit.
 */

import { type Clock, delay } from "../../../base/clock.ts";
import { addressBytes } from "../../../base/net/ip-address.ts";
import type { PortConfig, PortProtocol, Task } from "../../../shared/cluster/objects.ts";
import { targetPortsOf } from "../../../shared/cluster/ports/target-ports.ts";
import { targetsIn } from "../../../shared/cluster/routes/route-targets.ts";
import { type IdleRule, idleRuleOf } from "../../../shared/cluster/tasks/stop-times.ts";
import type { BoundPort } from "../../datapath/index.ts";
import type { FactReader } from "../facts.ts";
import { isAnswered } from "./connection-use.ts";
import { taskAddress, taskAddress6 } from "./container-config.ts";
import { stepLimit, streamLimitOf } from "./drain-limit.ts";
import {
  continuesSince,
  type History,
  historyWith,
  type Observation,
  startDrain,
  stepDrain,
} from "./drain-step.ts";
import type { TaskProcessReader } from "./processes.ts";
import { withProxiesBusy } from "./proxy-connections.ts";
import { type ConnectionKey, connectionKey, type TaskRequests } from "./task-requests.ts";
import type { TaskSockets } from "./task-sockets.ts";
import { servedKey } from "./task-status.ts";

/**
 * The time after which a task counts as running although it does not listen on all of its published ports. Docker counts
 * it as running at once. A health check gives better control.
 */
export const SERVING_MS_MAX = 5_000;
/** The pause between two checks. It is shorter for a starting task, because its service may have no other. */
const POLL_MS = 50;
const POLL_STARTING_MS = 20;
/** Interval between two reads of all sockets while their number is the same. Only their states can have changed. */
const STATES_MS = 500;
/**
 * The first such interval while requests are in progress. It is short, because a connection may be idle only for a
 * moment. Later intervals are GROWTH times the time waited so far, and STATES_MS at most.
 */
const REQUESTS_MS = 100;
const GROWTH = 0.25;
/**
 * The time for which a UDP task must have no unread datagrams before it stops. It may still be working on an answer, or a
 * datagram may be on its way. A local DNS lookup takes less time.
 */
export const ANSWER_MS = 300;
/**
 * The time for which an SCTP task must have no associations before it stops. The kernel lists no client that has got only
 * its first answer, and other tasks do not understand that client's next packet.
 */
export const HANDSHAKE_MS = 300;
/** The pause between updates of the number of connections. */
const REPORT_MS = 1_000;
/**
 * The pause after a check, as a multiple of the check's time, so that checks take a tenth of the time. The maximum is for
 * busy hosts, where a check mostly waits for the processor.
 */
const PAUSE_FACTOR = 10;
export const PAUSE_MS_MAX = 500;

export interface TrafficWatchComponents {
  readonly facts: FactReader;
  readonly reader: TaskProcessReader;
  readonly requests: TaskRequests;
  readonly clock: Clock;
}

/** The time limit of a wait for connections. */
export interface DrainLimits {
  readonly timeoutMs: number;
  /** The time by which earlier waits have delayed the stop signal. */
  readonly waitedMs: number;
}

/** The result of a check. `over` ends the wait. The others name what it waits for: a `pause` may come at any time. */
type Found = "over" | "open" | "requests" | "pause";

export class TrafficWatch {
  readonly #facts: FactReader;
  readonly #reader: TaskProcessReader;
  readonly #requests: TaskRequests;
  readonly #clock: Clock;

  constructor({ facts, reader, requests, clock }: TrafficWatchComponents) {
    this.#facts = facts;
    this.#reader = reader;
    this.#requests = requests;
    this.#clock = clock;
  }

  /** Prepares the kernel for a task's connections. Its responses show later which connections are idle. */
  async observe(
    pid: number,
    task: Task,
    gateways: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    const addresses = [taskAddress(task), taskAddress6(task)].filter((one) => one !== undefined);
    const ports = task.endpoint?.ports ?? [];
    // UDP answers to the clients of a macvlan start with the mesh's address, and need conntrack to get the right one.
    const hasLocalNetworks = (task.localNetworks ?? []).length > 0;
    await this.#requests.observe(pid, { addresses, ports: hasLocalNetworks ? [] : ports });
    if (addresses.length === 0) return;
    const hasUDP = ports.some(({ protocol }) => protocol === "udp");
    await this.#requests.routeAnswers(pid, { addresses, hasUDP, gateways });
  }

  redirect(pid: number, bound: BoundPort): Promise<boolean> {
    return this.#requests.redirect(pid, bound);
  }

  /** Resolves when the task listens on its published ports, after a time limit, or at once if the sockets cannot be read. */
  async untilServed(pid: number, ports: readonly PortConfig[], signal: AbortSignal): Promise<void> {
    await this.#untilServing(pid, signal, (served) =>
      ports.every((port) => served.has(servedKey(port))),
    );
  }

  /**
   * Resolves when the task listens on one of these ports, such as "tcp/80". A program need not listen on every port
   * that its image exposes.
   */
  async untilOneServed(pid: number, ports: readonly string[], signal: AbortSignal): Promise<void> {
    await this.#untilServing(pid, signal, (served) => ports.some((port) => served.has(port)));
  }

  async #untilServing(
    pid: number,
    signal: AbortSignal,
    isServing: (served: ReadonlySet<string>) => boolean,
  ): Promise<void> {
    const check = async () => {
      const servers = await this.#reader.servers(pid);
      return servers === undefined || isServing(servers.served) ? "over" : "open";
    };
    await this.#poll(pid, SERVING_MS_MAX, signal, check, POLL_STARTING_MS);
  }

  /** The ports that IPv6 clients of this address reach, as "tcp/80", sorted. */
  async ipv6Ports(
    pid: number,
    ports: readonly PortConfig[],
    address6: string,
  ): Promise<readonly string[]> {
    const servers = await this.#reader.servers(pid);
    const digits = addressBytes(address6)?.toString("hex");
    if (digits === undefined || servers?.addresses6.has(digits) !== true) return [];
    const keys = ports.map(servedKey);
    return [...new Set(keys)].filter((key) => servers.served6.has(key)).sort();
  }

  /**
   * Resolves when the requests and transfers of the first check are done, or after `timeoutMs`. Ignores later
   * connections. Closes none, because their clients would connect to this task again.
   */
  async untilRenewed(
    pid: number,
    task: Task,
    { timeoutMs, waitedMs }: DrainLimits,
    onConnections: (count: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const [ports, rule] = [targetPortsOf(task), idleRuleOf(task)];
    const report = this.#reporting(onConnections);
    const startedAt = this.#clock.monotonic();
    let limit = streamLimitOf(task, this.#facts.now.mesh, waitedMs);
    let earlier: ReadonlyMap<ConnectionKey, History | undefined> | undefined;
    await this.#poll(pid, timeoutMs, signal, async () => {
      const open = connectionsOf(ports, await this.#reader.sockets(pid));
      const connections = await this.#statesOf(pid, open, rule);
      const time = { ageMs: this.#clock.monotonic() - startedAt, timeoutMs };
      const inTime = stepLimit(limit, { ageMs: time.ageMs, connections });
      limit = inTime.limit;
      const left = [...inTime.connections]
        .filter(([key]) => earlier?.has(key) ?? true)
        .map(([key, state]) => [key, state && historyWith(earlier?.get(key), state, time)] as const)
        .filter(([, history]) => history === undefined || continuesSince(history, time));
      earlier = new Map(left);
      report(left.length);
      if (left.length === 0) return "over";
      return rule === "none" ? "open" : "requests";
    });
  }

  /**
   * Resolves when no connection delays the stop signal (drain-step.ts) and the task has no unread datagrams, or after
   * `timeoutMs`. Streams have less time (drain-limit.ts). Asks the clients of HTTP/1 connections to close them.
   * Unpublished ports count as well: clients in overlay networks need no published port, and a port may have clients
   * from before it was unpublished.
   */
  async untilDrained(
    pid: number,
    task: Task,
    { timeoutMs, waitedMs }: DrainLimits,
    onConnections: (count: number) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const [ports, rule] = [targetPortsOf(task), idleRuleOf(task)];
    const targets = targetsIn(task.endpoint);
    if (rule !== "none") await this.#requests.closeAfterAnswers(pid);
    const report = this.#reporting(onConnections);
    const startedAt = this.#clock.monotonic();
    let limit = streamLimitOf(task, this.#facts.now.mesh, waitedMs);
    let drain = startDrain(timeoutMs);
    let silentSince = startedAt;
    let emptySince: number | undefined;
    await this.#poll(pid, timeoutMs, signal, async () => {
      const sockets = await this.#reader.sockets(pid);
      const open = connectionsOf(ports, sockets);
      if (rule === "answered") await this.#resetAnswered(pid, new Set(open));
      const states = await this.#statesOf(pid, open, rule);
      const now = this.#clock.monotonic();
      const ageMs = now - startedAt;
      const inTime = stepLimit(limit, { ageMs, connections: states });
      limit = inTime.limit;
      const nodes = this.#facts.now.mesh?.nodes ?? [];
      const connections = withProxiesBusy(inTime.connections, targets, nodes);
      const { state, delays } = stepDrain(drain, { ageMs, connections });
      drain = state;
      report(delays.size);
      if (delays.size === 0 && ageMs >= limit.endMs) return "over";
      const udp = [...portsOf("udp", ports), ...servedPorts("udp", sockets)];
      if (udp.some((target) => sockets?.unread.has(target))) silentSince = now;
      const isSilent = udp.length === 0 || now - silentSince >= ANSWER_MS;
      const sctp = [...portsOf("sctp", ports), ...servedPorts("sctp", sockets)];
      const hasAssociations = sctp.some((target) => sockets?.associations.has(target));
      emptySince = hasAssociations ? undefined : (emptySince ?? now);
      const isEmpty = emptySince !== undefined && now - emptySince >= HANDSHAKE_MS;
      if (delays.size === 0 && isSilent && (sctp.length === 0 || isEmpty)) return "over";
      if (!isSilent || !new Set(delays.values()).has("request")) return "pause";
      return rule === "none" ? "open" : "requests";
    });
  }

  /**
   * The states of the task's connections. With the rule `none` no state is known, so each connection counts until it is
   * closed.
   */
  async #statesOf(
    pid: number,
    open: readonly ConnectionKey[],
    rule: IdleRule,
  ): Promise<Observation["connections"]> {
    const isAsked = open.length > 0 && rule !== "none";
    const states = isAsked ? await this.#requests.connections(pid) : undefined;
    return new Map(open.map((key) => [key, states?.get(key)]));
  }

  async #resetAnswered(pid: number, open: ReadonlySet<ConnectionKey>): Promise<void> {
    if (open.size === 0) return;
    await this.#requests.reset(pid, (key, connection) => open.has(key) && isAnswered(connection));
  }

  /** Reports the first number of connections at once, and changes from time to time. */
  #reporting(onConnections: (count: number) => void): (count: number) => void {
    let reported = { count: 0, at: 0 };
    return (count) => {
      const now = this.#clock.monotonic();
      const isDue =
        reported.count === 0 || (count !== reported.count && now - reported.at >= REPORT_MS);
      if (count === 0 || !isDue) return;
      onConnections(count);
      reported = { count, at: now };
    };
  }

  async #poll(
    pid: number,
    timeoutMs: number,
    signal: AbortSignal,
    find: () => Promise<Found>,
    pollMs = POLL_MS,
  ): Promise<void> {
    const begunAt = this.#clock.monotonic();
    const deadline = begunAt + timeoutMs;
    let last: { readonly found: Found; readonly counts: string | undefined; readonly at: number } =
      {
        found: "pause",
        counts: undefined,
        at: 0,
      };
    while (!signal.aborted) {
      const startedAt = this.#clock.monotonic();
      const counts = await this.#reader.counts(pid);
      const growingMs = Math.max(REQUESTS_MS, (startedAt - begunAt) * GROWTH);
      const statesMs = last.found === "requests" ? Math.min(STATES_MS, growingMs) : STATES_MS;
      const isAsBefore =
        counts !== undefined && counts === last.counts && startedAt - last.at < statesMs;
      if (last.found === "pause" || !isAsBefore) {
        last = { found: await find(), counts, at: startedAt };
        if (last.found === "over") return;
      }
      const now = this.#clock.monotonic();
      if (now >= deadline) return;
      const pauseMs = Math.max(pollMs, Math.min(PAUSE_MS_MAX, (now - startedAt) * PAUSE_FACTOR));
      await delay(this.#clock, "traffic", Math.min(pauseMs, deadline - now), signal).catch(
        () => {},
      );
    }
  }
}

function portsOf(protocol: PortProtocol, ports: readonly PortConfig[]): readonly number[] {
  return ports.flatMap((port) => (port.protocol === protocol ? [port.targetPort] : []));
}

/** The connections to the task's listening ports. */
function connectionsOf(
  ports: readonly PortConfig[],
  sockets: TaskSockets | undefined,
): readonly ConnectionKey[] {
  return (["tcp", "sctp"] as const).flatMap((protocol) => {
    const open = protocol === "tcp" ? sockets?.connections : sockets?.associations;
    const targets = new Set([...portsOf(protocol, ports), ...servedPorts(protocol, sockets)]);
    return [...targets].flatMap((target) =>
      [...(open?.get(target) ?? [])].map((remote) => connectionKey(target, remote)),
    );
  });
}

function servedPorts(protocol: PortProtocol, sockets: TaskSockets | undefined): readonly number[] {
  const prefix = `${protocol}/`;
  return [...(sockets?.served ?? [])].flatMap((key) =>
    key.startsWith(prefix) ? [Number(key.slice(prefix.length))] : [],
  );
}
