/**
 * The writes of each replica, and what the operator has said about them. Unlike an owed row, a write stays here when the
 * operator destroys it, because Weft may then ask for it.
 */
import type { Row, SiteHost } from "./site-host.ts";

/** A slot as "1", or the host of a global service's task. */
export type Replica = string;

interface Write {
  readonly replica: Replica;
  /** The last host on which a database has used it, or to which the operator has moved it. */
  home: SiteHost;
  /** The operator has told Weft to continue without it. */
  isDeclined: boolean;
}

export class Writes {
  /** The host of each replica's last write, or of its data after a move. */
  readonly homes = new Map<Replica, SiteHost>();
  /** A manager or a node has lost its newest state, and some node has not reported since. */
  isRewound = false;
  readonly #writes = new Map<Row, Write>();
  /** By service, the replicas that Weft knows to have had files. */
  readonly #withFiles = new Map<string, Set<Replica>>();

  add(row: Row, replica: Replica, host: SiteHost): void {
    this.#writes.set(row, { replica, home: host, isDeclined: false });
    this.#bringTo(host, [replica]);
  }

  noteFiles(service: string, replica: Replica): void {
    if (!this.isRewound)
      this.#withFiles.set(service, (this.#withFiles.get(service) ?? new Set()).add(replica));
  }

  hasHadFiles(service: string, replica: Replica): boolean {
    return this.#withFiles.get(service)?.has(replica) === true;
  }

  /** The writes of one replica, or of all, that the operator has not declined. */
  of(replica?: Replica): readonly Row[] {
    return [...this.#writes].flatMap(([row, it]) =>
      (replica ?? it.replica) === it.replica && !it.isDeclined ? row : [],
    );
  }

  replicasAt(host: SiteHost): readonly Replica[] {
    return [...this.homes].flatMap(([replica, home]) => (home === host ? replica : []));
  }

  /** The source's replicas continue on the target's copy. */
  move(source: SiteHost, target: SiteHost): void {
    this.#bringTo(target, this.replicasAt(source));
  }

  /** The operator continues without the writes on this host. */
  forget(host: SiteHost): void {
    for (const write of this.#writes.values()) if (write.home === host) write.isDeclined = true;
    for (const replica of this.replicasAt(host)) this.homes.delete(replica);
    this.expectOnlyOf([]);
  }

  /** The operator has put older files in place of the replicas' lost ones. */
  replace(host: SiteHost): void {
    for (const [row, write] of this.#writes)
      if (write.home === host && !host.rows.has(row)) write.isDeclined = true;
  }

  /** The state that was lost had the last choices and the last writes. */
  rewind(): void {
    for (const write of this.#writes.values()) write.isDeclined = false;
    this.isRewound = true;
    this.expectOnlyOf([]);
  }

  /** The replicas of all other services may start on an empty directory. */
  expectOnlyOf(services: readonly string[]): void {
    for (const name of this.#withFiles.keys())
      if (!services.includes(name)) this.#withFiles.delete(name);
  }

  #bringTo(host: SiteHost, replicas: readonly Replica[]): void {
    for (const replica of replicas) this.homes.set(replica, host);
    for (const [row, write] of this.#writes) if (host.rows.has(row)) write.home = host;
  }
}
