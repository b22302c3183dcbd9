/**
 * The API's backend on this host. It answers from the running components, and `life` changes the node itself.
 */

import type { IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { UnavailableError } from "../base/errors.ts";
import { type MetricFamily, metric } from "../base/metrics/metrics.ts";
import { connectToManager, VIEW_PROTOCOL } from "../manager/etcd/manager-link.ts";
import { SwarmLockedError } from "../manager/store/store-keys.ts";
import { invalidityMessage } from "../shared/certificates/node-certificates.ts";
import { NotLeaderError } from "../shared/cluster/not-leader.ts";
import type { Network } from "../shared/cluster/objects.ts";
import type {
  BackupRequest,
  LeaderRequest,
  LocalAddress,
  LocalNodeStatus,
  ManagerBackend,
  MemberBackend,
  NodeBackend,
  Prerequisite,
} from "./api/request/backend.ts";
import { NO_MEMBER, type NodeComponents, NodeLife } from "./life/node-life.ts";
import type { NodeInit, RunningNode } from "./life/running-node.ts";
import { ManagerReader } from "./manager-reader.ts";
import { processFamilies } from "./process-metrics.ts";

export class WeftNode implements NodeBackend {
  readonly #components: NodeComponents;
  readonly #dataDir: string;
  readonly life: NodeLife;
  readonly #reader = new ManagerReader(async (addr) => {
    if (this.#running === undefined) throw new UnavailableError(NO_MEMBER);
    return await connectToManager({ addr }, VIEW_PROTOCOL, this.#running.certificates);
  });

  constructor(components: NodeComponents, init: NodeInit) {
    this.#components = components;
    this.#dataDir = init.dataDir;
    this.life = new NodeLife(components, init);
  }

  get #running(): RunningNode | undefined {
    return this.life.running;
  }

  status(): LocalNodeStatus {
    const running = this.#running;
    const { isJoining, restartingID } = this.life;
    const outside = isJoining || restartingID !== undefined ? "pending" : "inactive";
    const error = this.life.problem || this.#expiry() || (running?.member.certificateProblem ?? "");
    const nodeID = running?.state.nodeID ?? restartingID ?? "";
    if (running?.isLocked === true && error === "") {
      return {
        state: "locked",
        nodeID,
        controlAvailable: false,
        error: new SwarmLockedError().message,
        remoteManagers: [],
      };
    }
    return {
      state: error !== "" ? "error" : running === undefined ? outside : "active",
      nodeID,
      controlAvailable: running?.manager !== undefined,
      error: error || (running?.manager?.problem ?? ""),
      warnings: running?.manager?.warnings ?? [],
      outdated: running?.manager?.outdated,
      diskProblem: running?.manager?.diskProblem,
      exclusion: running?.manager?.exclusion,
      remoteManagers: running?.remoteManagers ?? [],
    };
  }

  address(): LocalAddress {
    const running = this.#running;
    const nodeAddr = running?.address ?? "";
    const isActive = this.status().state === "active";
    return { nodeAddr, problem: isActive ? (running?.addressProblem ?? "") : "" };
  }

  /** Why managers refuse this node, and the fix. Empty while its certificate is valid. */
  #expiry(): string {
    const running = this.#running;
    // A locked manager renews its certificate after the unlock, which needs the state "locked".
    if (running === undefined || running.isLocked) return "";
    return invalidityMessage(running.certificates, this.#components.clock.now(), running.manager);
  }

  member(): MemberBackend | undefined {
    return this.#running?.member;
  }

  manager(): ManagerBackend | undefined {
    return this.#running?.manager?.backend;
  }

  async backup(request: BackupRequest): Promise<void> {
    const { manager, state } = this.#running ?? {};
    if (manager === undefined || state === undefined) throw new UnavailableError(NO_MEMBER);
    const { sendBackup } = await import("./recovery/backup.ts");
    const { clock } = this.#components;
    await sendBackup({ dataDir: this.#dataDir, manager, state, clock }, request);
  }

  async refresh(needs: Prerequisite): Promise<void> {
    await this.#running?.manager?.refresh(needs);
  }

  async caughtUp(revision: number): Promise<void> {
    // The change was made even if this manager's store has stopped or is behind. Its next reads then have a warning.
    await this.#running?.manager?.replicated?.caughtUp(revision).catch(() => {});
  }

  expectsLeader(): boolean {
    return this.#running?.manager?.expectsLeader === true;
  }

  async askLeader(request: LeaderRequest): Promise<IncomingMessage> {
    const running = this.#running;
    if (this.life.restartingID !== undefined) throw new NotLeaderError();
    if (running === undefined) throw new UnavailableError(NO_MEMBER);
    if (running.manager !== undefined) return await running.manager.askLeader(request);
    return await this.#reader.ask(
      running.remoteManagers.map(({ addr }) => addr),
      request,
    );
  }

  reachTask(taskID: string): Duplex {
    if (this.#running === undefined) throw new UnavailableError(NO_MEMBER);
    return this.manager()?.relays?.reach(taskID) ?? this.#running.member.reachTask(taskID);
  }

  /** All metrics of this node's roles, including those without a series. */
  async metrics(): Promise<readonly MetricFamily[]> {
    return [
      ...processFamilies(),
      metric(
        "weft_member",
        Number(this.#running !== undefined || this.life.restartingID !== undefined),
      ),
      ...this.#components.meters.families(),
      ...((await this.#running?.member.metrics()) ?? []),
      ...((await this.#running?.manager?.metrics()) ?? []),
    ];
  }

  networks(): readonly Network[] {
    return this.manager()?.store.view().list("network") ?? this.#running?.member.networks ?? [];
  }
}
