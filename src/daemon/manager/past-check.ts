/**
 * Finds out whether a cluster's only manager has returned to a snapshot from before the others were promoted. Such a
 * manager knows no other one, and would lead a second cluster. It would also tell the others that they are workers, and
 * they would delete the later store.
 *
 * So it asks each caller with a manager's certificate for its lineage, and each node that stays away after its start. It
 * does not join a later manager by itself, because users may have returned to the snapshot on purpose.
 */
import { type Clock, type Timer, within } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { withPort } from "../../base/net/host-port.ts";
import { storeDirectory } from "../../manager/store/open-store.ts";
import { compareLineages, lineageOf } from "../../manager/store/queries/lineage.ts";
import type { Snapshot } from "../../manager/store/store.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import type { NodeCertificates } from "../../shared/certificates/node-certificates.ts";
import { type ManagerWarning, warningText } from "../../shared/cluster/nodes/manager-warning.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import { DEFAULT_MANAGER_PORT, parseHostPort } from "../host/addresses.ts";
import { type LaterManager, LaterManagerFile } from "./later-manager-file.ts";
import { callManager } from "./manager-calls.ts";

/** A caller that has not answered in this time counts as no later manager. */
const ANSWER_MS_MAX = 1_500;
/** A caller is asked again after this time. Its etcd connects ten times a second. */
const ASK_AGAIN_MS = 2_000;
/** Nodes without a session are asked after this time. The others do not call a manager that they have demoted. */
const ABSENT_MS = 10_000;

/** The fix for a manager that cannot follow the others with its own data. */
export const REPAIR_FIX =
  "stop weft on this host, run 'weft repair' and start it again: it then gets the other managers' state";

export interface PastCheckInit {
  readonly certificates: NodeCertificates;
  readonly dataDir: string;
  readonly listenAddr: string;
  /** The user has forced a new cluster, so this manager's store counts in any case. */
  readonly isAlone?: boolean;
  /** The store, while this is the cluster's only manager. */
  readonly ownStore: () => Snapshot | undefined;
  readonly onFound: () => Promise<void>;
  readonly clock: Clock;
  readonly log: Logger;
}

export class PastCheck {
  readonly #init: PastCheckInit;
  readonly #file: LaterManagerFile;
  /** The last question to each node. */
  readonly #questions = new Map<string, { readonly at: number; readonly end: Promise<unknown> }>();
  #later: LaterManager | undefined;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(init: PastCheckInit) {
    this.#init = init;
    this.#file = new LaterManagerFile(storeDirectory(init.dataDir));
  }

  start(): void {
    if (this.#init.isAlone === true) this.#file.remove();
    this.#later = this.#file.read();
    this.#logWarning();
    this.#timer = this.#init.clock.timer("absent nodes", ABSENT_MS, () => void this.#askAbsent());
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  /** This manager must not lead while it knows a later one. */
  get later(): LaterManager | undefined {
    return this.#later;
  }

  get warning(): ManagerWarning | undefined {
    if (this.#later === undefined) return undefined;
    const { nodeID, addr } = this.#later;
    return {
      problem: `this manager does not lead, because the one at ${addr} (node ${nodeID}) has a later state. This host may have returned to a snapshot`,
      fix: REPAIR_FIX,
    };
  }

  /** Resolves when `later` includes this caller's answer, and never rejects. Undefined if there is nothing to ask. */
  examine({ nodeID, role }: NodeIdentity, remoteAddress: string): Promise<unknown> | undefined {
    const source = remoteAddress.replace(/^::ffff:(?=\d+\.)/, "");
    return role === "manager" ? this.#question(nodeID, source) : undefined;
  }

  async #askAbsent(): Promise<void> {
    for (const node of this.#doubtedStore()?.list("node") ?? []) {
      const { id, status } = node;
      if (status.state !== "ready" && nodeStateOf(node).kind !== "left")
        await this.#question(id, status.addr);
    }
  }

  /** The store, as long as another manager's answer can outdate it. */
  #doubtedStore(): Snapshot | undefined {
    const { ownStore, isAlone = false } = this.#init;
    return isAlone || this.#isStopped || this.#later !== undefined ? undefined : ownStore();
  }

  #question(nodeID: string, source: string): Promise<unknown> | undefined {
    const { certificates, clock } = this.#init;
    const store = this.#doubtedStore();
    if (store === undefined || nodeID === certificates.identity.nodeID) return undefined;
    const [last, at] = [this.#questions.get(nodeID), clock.monotonic()];
    if (last !== undefined && at - last.at < ASK_AGAIN_MS) return last.end;
    // The store does not have the node's port. Managers mostly share one.
    const { port } = parseHostPort(this.#init.listenAddr, DEFAULT_MANAGER_PORT);
    const hosts = new Set([source, store.get("node", nodeID)?.status.addr ?? ""]);
    hosts.delete("");
    const asking = [...hosts].map((host) => this.#ask({ nodeID, addr: withPort(host, port) }));
    const end = within(clock, ANSWER_MS_MAX, Promise.all(asking));
    this.#questions.set(nodeID, { at, end });
    return end;
  }

  async #ask(other: LaterManager): Promise<void> {
    const { certificates, onFound, log } = this.#init;
    const answer = await callManager(other, certificates, "generation", {}).catch(() => undefined);
    const store = this.#doubtedStore();
    if (answer === undefined || store === undefined) return;
    // The answer is not validated, and an incomplete one must not count as later.
    const isLater = compareLineages(answer, lineageOf(store)) > 0;
    if (!isLater) return;
    this.#later = other;
    this.#logWarning();
    try {
      this.#file.write(other);
    } catch (error) {
      log.error("the later manager's address is not on disk", { error });
    }
    await onFound().catch((error: unknown) => log.error("could not stop leading", { error }));
  }

  #logWarning(): void {
    if (this.warning !== undefined) this.#init.log.error(warningText(this.warning));
  }
}
