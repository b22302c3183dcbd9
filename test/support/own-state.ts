/**
 * The names, ports and addresses of one test in a lab that it shares. No earlier test of the file has had them, so the test
 * meets no old service, socket or conntrack entry. One hook removes what the test has made, also after a failure.
 */
import assert from "node:assert/strict";

/** `afterEach` for single tests, `after` for a suite whose tests build on each other, or `t.after` for concurrent tests. */
export type Hook = (end: () => Promise<void>) => void;

export interface Owned {
  readonly names: readonly string[];
  readonly ports: readonly number[];
}

/** Numbers that are given out once in a process. Each file with hosts has a process of its own. */
class Range {
  readonly #what: string;
  readonly #last: number;
  #next: number;

  constructor(what: string, first: number, last: number) {
    [this.#what, this.#next, this.#last] = [what, first, last];
  }

  take(count: number): number {
    const first = this.#next;
    this.#next += count;
    assert.ok(this.#next <= this.#last + 1, `this file has used all ${this.#what}`);
    return first;
  }
}

const PORTS = new Range("published ports", 11_000, 11_999);
/** They lie below `ip_local_port_range`, so no other socket has one. */
const CLIENT_PORTS = new Range("ports for clients", 20_000, 29_999);
/** The hosts of both kinds of lab begin at 100, and their clients at 200. */
const CLIENT_NUMBERS = new Range("addresses for clients", 110, 199);
const FLOATING_NUMBERS = new Range("floating addresses", 2, 99);
const usesOfStems = new Map<string, number>();

export class OwnState {
  #names: string[] = [];
  #ports: number[] = [];
  #deferred = new AsyncDisposableStack();

  /** `remove` deletes the objects with these names and ports, and resolves when the mesh has converged. */
  constructor(hook: Hook, remove: (owned: Owned) => Promise<void>) {
    hook(async () => {
      const owned = { names: this.#names, ports: this.#ports };
      await using steps = new AsyncDisposableStack();
      steps.defer(() => remove(owned));
      steps.use(this.#deferred);
      [this.#names, this.#ports, this.#deferred] = [[], [], new AsyncDisposableStack()];
    });
  }

  /** The stem itself at its first use in the file, so that a guide's name can be owned too. Later ones are "web2", "web3" and so on. */
  name(stem: string): string {
    const use = (usesOfStems.get(stem) ?? 0) + 1;
    usesOfStems.set(stem, use);
    const name = use === 1 ? stem : `${stem}${use}`;
    this.#names.push(name);
    return name;
  }

  /** The first of `count` consecutive ports to publish. */
  port(count = 1): number {
    const first = PORTS.take(count);
    this.#ports.push(...Array.from({ length: count }, (_, index) => first + index));
    return first;
  }

  /** The first of `count` consecutive source ports. */
  clientPort(count = 1): number {
    return CLIENT_PORTS.take(count);
  }

  /** The last number of a client's IPv4 and IPv6 address on the LAN. */
  clientNumber(): number {
    return CLIENT_NUMBERS.take(1);
  }

  /** The last number of a floating IPv4 and IPv6 address on the LAN. */
  floatingNumber(): number {
    return FLOATING_NUMBERS.take(1);
  }

  /** Undoes another change, such as a host's setting. The hook runs these steps first, in reverse order. */
  defer(undo: () => Promise<unknown>): void {
    this.#deferred.defer(async () => void (await undo()));
  }
}
