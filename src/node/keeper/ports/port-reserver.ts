/**
 * Reserves the published ports by binding them, so that no other process takes them. A port that another process
 * already has stays with it. It is reported as busy and tried again until it is free.
 */
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { Serial } from "../../../base/serial.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { PORT_REASONS } from "../../../shared/cluster/stored-texts.ts";
import { reservationKey as keyOf, type PortRequest, type PortResult } from "../protocol.ts";
import { ANY_IPV4, EVERYWHERE, type PortSocket } from "./binder.ts";
import { addressesIn, type HostAddress } from "./host-addresses.ts";
import { Reservation, type ReservationComponents } from "./reservation.ts";

/** One timer for all busy ports. Each time it tries all of them once. */
const RETRY_MS = 1_000;
/**
 * A busy port is taken only if it is free twice, with this time in between. Otherwise a service that restarts
 * could not get its port back.
 */
const FREE_MS_MIN = 5_000;

/** Delay until a new address of the host is noticed. Node.js has no socket for such events. */
const SCAN_MS = 1_000;
/** The previous keeper has closed its copies of the sockets after this. Until then no port can change its addresses. */
const SHARED_MS = 10_000;
/**
 * The lowest UDP ports have a socket for each IPv6 address, so that a proxied client gets its answer from the address that
 * it used. Further ports have one socket, and the kernel chooses the address.
 */
const SEPARATE_PORTS_MAX = 512;

export interface PortReserverComponents extends ReservationComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly readAddresses: (withIPv4: boolean) => readonly HostAddress[];
  readonly onChange: (ports: readonly PortResult[]) => void;
}

/** A port and the socket that reserves it. */
export interface ReservedSocket {
  readonly request: PortRequest;
  readonly socket: PortSocket;
}

interface Entry {
  /** For a reserved port, with the limit that its sockets have. */
  readonly request: PortRequest;
  readonly bound?: Reservation;
  readonly reason?: string;
  /** When the port was first seen free again, in monotonic milliseconds. */
  readonly freeSince?: number;
}

export class PortReserver {
  readonly #components: PortReserverComponents;
  readonly #serial = new Serial();
  readonly #entries = new Map<string, Entry>();
  #wanted: readonly PortRequest[] = [];
  #host: readonly HostAddress[] = [];
  #retry: Timer | undefined;
  #scan: Timer | undefined;
  #isShared = false;
  #sharedEnd: Timer | undefined;
  #stopped = false;

  constructor(components: PortReserverComponents) {
    this.#components = components;
  }

  results(): readonly PortResult[] {
    return [...this.#entries.values()].map(({ request, bound, reason }) =>
      bound === undefined
        ? { ...request, state: "busy", reason: reason ?? "not tried yet" }
        : { ...request, state: "held" },
    );
  }

  /** Reserves exactly these ports: releases the others first, then binds new ones. */
  reserve(requests: readonly PortRequest[]): Promise<readonly PortResult[]> {
    return this.#serial.run(() => {
      this.#wanted = requests;
      return this.#pass();
    });
  }

  /** Takes over a socket of a previous keeper. Only before the first `reserve`. */
  adopt({ request, socket }: ReservedSocket): void {
    const key = keyOf(request);
    const bound = this.#entries.get(key)?.bound ?? new Reservation(this.#components, request);
    bound.adopt(socket);
    this.#entries.set(key, { request, bound });
    this.#isShared = true;
  }

  /** No port is bound or released while `work` runs with all bound sockets. */
  frozen<T>(work: (reserved: readonly ReservedSocket[]) => Promise<T>): Promise<T> {
    return this.#serial.run(() =>
      work(
        [...this.#entries.values()].flatMap(({ request, bound }) =>
          (bound?.sockets ?? []).map((socket) => ({ request, socket })),
        ),
      ),
    );
  }

  /** Releases all ports and stops trying. */
  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#serial.run(async () => {
      for (const timer of [this.#retry, this.#scan, this.#sharedEnd]) timer?.cancel();
      for (const entry of this.#entries.values()) await entry.bound?.close();
      this.#entries.clear();
    });
  }

  async #pass(): Promise<readonly PortResult[]> {
    const before = this.results();
    const wanted = new Map(this.#wanted.map((request) => [keyOf(request), request]));
    for (const [key, entry] of this.#entries) {
      if (wanted.has(key)) continue;
      this.#entries.delete(key);
      await entry.bound?.close();
    }
    await this.#followHost();
    await this.#releaseMoved(wanted);
    let udpPorts = 0;
    for (const [key, request] of wanted) {
      const isSeparate = request.protocol === "udp" && ++udpPorts <= SEPARATE_PORTS_MAX;
      const entry = this.#entries.get(key);
      const isSame = isDeepStrictEqual(entry?.request.boundTo, request.boundTo);
      if (entry?.bound !== undefined && (isSame || this.#isShared)) continue;
      this.#entries.set(key, await this.#bind(request, isSeparate, entry));
    }
    const results = this.results();
    if (!isDeepStrictEqual(before, results)) this.#report(before, results);
    this.#planTimers(results);
    return results;
  }

  /** Releases the addresses that ports give up, because another service of the same port may get them in this pass. */
  async #releaseMoved(wanted: ReadonlyMap<string, PortRequest>): Promise<void> {
    if (this.#isShared) return;
    for (const [key, { request, bound }] of this.#entries) {
      const boundTo = wanted.get(key)?.boundTo;
      if (boundTo === undefined || isDeepStrictEqual(boundTo, request.boundTo)) continue;
      const staying = addressesIn(boundTo, this.#host);
      await bound?.moveTo(bound.addresses.filter((address) => staying.includes(address)));
    }
  }

  /** A port is reserved at all of its addresses, or at none. */
  async #bind(request: PortRequest, isSeparate: boolean, before?: Entry): Promise<Entry> {
    const now = this.#components.clock.monotonic();
    const isProbe = before?.reason !== undefined && before.freeSince === undefined;
    if (now - (before?.freeSince ?? -Infinity) < FREE_MS_MIN) return { ...before, request };
    const bound = before?.bound ?? new Reservation(this.#components, request);
    try {
      await bound.moveTo(this.#addressesOf(request, isSeparate));
      if (!isProbe) return { request, bound };
      await bound.close();
      return { ...before, request, freeSince: now };
    } catch (error) {
      await bound.close();
      return { request, reason: reasonOf(error) };
    }
  }

  #addressesOf({ boundTo }: PortRequest, isSeparate: boolean): readonly string[] {
    if (boundTo !== undefined) return addressesIn(boundTo, this.#host);
    if (!isSeparate) return [EVERYWHERE];
    return [ANY_IPV4, ...this.#host.map(({ address }) => address).filter(isOfIPv6)];
  }

  /** Moves the sockets of single addresses after a change of the host's addresses. */
  async #followHost(): Promise<void> {
    const { log } = this.#components;
    const isLimited = ({ boundTo }: PortRequest) => boundTo !== undefined;
    const requests = [
      ...this.#wanted,
      ...[...this.#entries.values()].map(({ request }) => request),
    ];
    const host = this.#readHost(requests.some(isLimited));
    if (isDeepStrictEqual(host, this.#host)) return;
    this.#host = host;
    const incomplete: string[] = [];
    for (const [key, entry] of this.#entries) {
      const { request, bound } = entry;
      if (bound === undefined || !followsHost(entry)) continue;
      await bound.moveTo(this.#addressesOf(request, true)).catch((error: unknown) => {
        // The port continues to serve at its other addresses.
        if (bound.addresses.length > 0) incomplete.push(key);
        else this.#entries.set(key, { request, reason: reasonOf(error) });
      });
    }
    if (incomplete.length === 0) return;
    log.warn("cannot reserve ports at a new address", { ports: shortList(incomplete) });
  }

  /** A failed reading must not release ports. */
  #readHost(withIPv4: boolean): readonly HostAddress[] {
    try {
      return this.#components.readAddresses(withIPv4);
    } catch (error) {
      this.#components.log.debug("cannot read the host's addresses", { error });
      return this.#host;
    }
  }

  #report(before: readonly PortResult[], results: readonly PortResult[]): void {
    const { log, onChange } = this.#components;
    const known = new Map(before.map((result) => [keyOf(result), result]));
    const busy = results
      .filter((result) => result.state === "busy")
      .filter((result) => !isDeepStrictEqual(result, known.get(keyOf(result))));
    for (const [reason, ports] of Map.groupBy(busy, (result) => result.reason)) {
      log.warn("cannot reserve a port", { port: shortList(ports.map(keyOf)), reason });
    }
    onChange(results);
  }

  /** A retry reads the host's addresses too. */
  #planTimers(results: readonly PortResult[]): void {
    const { clock } = this.#components;
    this.#retry?.cancel();
    this.#scan?.cancel();
    if (this.#stopped) return;
    if (results.some(({ state }) => state === "busy")) {
      this.#retry = clock.timer("keeper.ports.retry", RETRY_MS, () => this.#passSoon());
    } else if ([...this.#entries.values()].some(followsHost)) this.#planScan();
    if (!this.#isShared) return;
    this.#sharedEnd ??= clock.timer("keeper.ports.shared", SHARED_MS, () => {
      this.#isShared = false;
      this.#passSoon();
    });
  }

  #planScan(): void {
    const { clock } = this.#components;
    const withIPv4 = [...this.#entries.values()].some(
      ({ request }) => request.boundTo !== undefined,
    );
    const scan = () => {
      this.#scan = clock.timer("keeper.addresses.scan", SCAN_MS, () => {
        scan();
        if (!isDeepStrictEqual(this.#readHost(withIPv4), this.#host)) this.#passSoon();
      });
    };
    scan();
  }

  #passSoon(): void {
    this.#serial
      .run(async () => this.#stopped || (await this.#pass()))
      .catch((error: unknown) => this.#components.log.warn("cannot reserve the ports", { error }));
  }
}

/** Whether the port has sockets for single addresses. */
function followsHost({ request, bound }: Entry): boolean {
  if (request.boundTo !== undefined) return true;
  return request.protocol === "udp" && bound?.addresses.includes(EVERYWHERE) === false;
}

/** Each begins with the text of the system's own tools. */
const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: PORT_REASONS.conflict,
  EACCES: "permission denied",
  EMFILE: PORT_REASONS.fileLimit,
};

function reasonOf(error: unknown): string {
  const code = (error as NodeJS.ErrnoException).code ?? "";
  return REASONS[code] ?? messageOf(error);
}
