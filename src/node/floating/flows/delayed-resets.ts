/**
 * A holder that is cut off delays its resets. When the cut ends, it can get packets of the real holder's connections until it
 * gives way. It drops them, and TCP repeats them to the real holder. A connection that is really lost still gets its reset.
 */
import type { Timer } from "../../../base/clock.ts";
import { Serial } from "../../../base/serial.ts";
import { listEntries, replaceEntries } from "../../../kernel/conntrack/entry-table.ts";
import { addressTypeOf } from "../../../kernel/nft/family.ts";
import { FLOWS_MAX } from "./messages.ts";
import { deletion, familyOf, tableOf } from "./rules.ts";
import type { TablesComponents } from "./tables.ts";

/** An unknown connection's packets are dropped this long. A returning holder usually gives way within two seconds. */
const DELAY_S = 10;
/** The rules end this long after their last renewal, even if the daemon is killed. */
const LIFETIME_S = 30;
/** A connection is delayed once in this time. It is longer than TCP's longest pause between retransmissions. */
const SEEN_S = 300;

export class DelayedResets {
  readonly #components: TablesComponents;
  /** By address. */
  readonly #removals = new Map<string, Timer>();
  readonly #forgetting = new Serial();

  constructor(components: TablesComponents) {
    this.#components = components;
  }

  /** Never rejects. */
  async renew(address: string): Promise<void> {
    const { clock } = this.#components;
    const end = () => void this.end(address);
    const isFirst = !this.#removals.has(address);
    this.#removals.get(address)?.cancel();
    this.#removals.set(address, clock.timer("delayed resets", LIFETIME_S * 1_000, end));
    await this.#run(address, renewal(address));
    // A takeover waits for the rules. It must not wait for a list of conntrack's whole table.
    if (isFirst) void this.#forgetting.run(() => this.#forgetClosed(address));
  }

  /** Never rejects. */
  async end(address: string): Promise<void> {
    this.#removals.get(address)?.cancel();
    if (this.#removals.delete(address))
      await this.#run(address, deletion(tableOf(address, "delay")));
  }

  async stop(): Promise<void> {
    for (const address of this.#removals.keys()) await this.end(address);
    await this.#forgetting.idle();
  }

  /**
   * A client may use the port of a closed connection again at the real holder. The old entry would make that connection's
   * packets look known here, and send them to a task that resets them. Renewals do not repeat this, because a node can stay
   * in a minority for days.
   */
  async #forgetClosed(address: string): Promise<void> {
    try {
      const closed = (await listEntries(address)).filter(
        ({ server, phase }) => server.address === address && phase === "closed",
      );
      await replaceEntries(closed.map((entry) => ({ remove: [entry] })));
    } catch (error) {
      this.#components.log.warn("cannot forget the closed connections", { address, error });
    }
  }

  async #run(address: string, transaction: string): Promise<void> {
    const { nft, log } = this.#components;
    await nft.run(transaction).catch((error: unknown) => {
      log.warn("cannot change the rules that delay resets", { address, error });
    });
  }
}

/**
 * The sets keep their connections, so a renewal prolongs no delay. If they are full, resets come at once. Each object has a
 * command of its own, because nftables 0.9.8 crashes at a table's block after `add table` and `flush table`.
 */
export function renewal(address: string): string {
  const ip = familyOf(address);
  const table = tableOf(address, "delay");
  const connection = `${ip} saddr . tcp sport . tcp dport`;
  const ofConnections = `type ${addressTypeOf(ip)} . inet_service . inet_service; flags dynamic,timeout; size ${FLOWS_MAX};`;
  const chains = {
    unknown_connection: [
      `${connection} != @seen add @seen { ${connection} } add @waiting { ${connection} }`,
      `${connection} @waiting drop`,
    ],
    after_conntrack: [
      "ct state established,related,untracked accept",
      "tcp flags & (syn | ack) == syn accept",
      `${ip} daddr ${address} meta l4proto @active fib daddr type local goto unknown_connection`,
    ],
  };
  return [
    `add table ${table}`,
    `add set ${table} active { type inet_proto; flags timeout; }`,
    `add set ${table} seen { ${ofConnections} timeout ${SEEN_S}s; }`,
    `add set ${table} waiting { ${ofConnections} timeout ${DELAY_S}s; }`,
    `add chain ${table} unknown_connection`,
    `add chain ${table} after_conntrack { type filter hook prerouting priority -159; }`,
    ...Object.entries(chains).flatMap(([chain, rules]) => [
      `flush chain ${table} ${chain}`,
      ...rules.map((rule) => `add rule ${table} ${chain} ${rule}`),
    ]),
    `flush set ${table} active`,
    `add element ${table} active { tcp timeout ${LIFETIME_S}s }`,
  ].join("\n");
}
