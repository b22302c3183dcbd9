/** Passes on what a manager sends about the node and its cluster, and answers the manager's questions. */

import type { Clock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { VERSION } from "../../../base/version.ts";
import type { NodeTrust } from "../../../shared/certificates/certificate-renewer.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import type {
  SessionHandler,
  TaskAccess,
  TaskStatusUpdate,
  TunnelKeys,
} from "../../../shared/protocol/assignment.ts";
import type {
  AskKernelMesh,
  AskTrace,
  AskUsage,
  ManagerFrame,
} from "../../../shared/protocol/gen/weft_pb.ts";
import type { NodeCertificates } from "../../../shared/protocol/host-certificates.ts";
import {
  AssignmentsInbox,
  decodeRole,
  MeshInbox,
  type Received,
  type RefusedTask,
} from "../../../shared/protocol/inbox.ts";
import { decodeCertificates } from "../../../shared/protocol/wire/certificates.ts";
import { decodeTraceQuestion } from "../../../shared/protocol/wire/host-trace.ts";
import { decodeNetwork } from "../../../shared/protocol/wire/objects.ts";
import { decodeTunnelKeys } from "../../../shared/protocol/wire/tunnel-keys.ts";
import { encodeUsage } from "../../../shared/protocol/wire/usage.ts";
import type { ManagerConnection } from "./manager-connection.ts";
import { answerAboutVolumes } from "./volume-answers.ts";

/** The frames that this class handles. AgentSession handles those about the session itself. */
type ManagerUpdate = Extract<
  ManagerFrame["kind"],
  {
    readonly case:
      | ("assignments" | "mesh" | "overlay" | "tunnelKeys" | "gossipKeys" | "networks")
      | (
          | "wantedDevices"
          | "awaitedDirectories"
          | "trust"
          | "role"
          | "askKernelMesh"
          | "askTrace"
          | "askUsage"
        )
      | ("certificates" | "listVolumes" | "deleteVolume");
  }
>;

export interface ManagerUpdatesInit {
  /** The roots to trust, and the root that must sign this node's certificate (both PEM). */
  readonly onTrust: (trust: NodeTrust) => void;
  /** The cluster's networks that this node shows. */
  readonly onNetworks: (networks: readonly Network[]) => void;
  /** The gossip's keys. The first one encrypts, all decrypt. */
  readonly onGossipKeys: (keys: readonly Uint8Array[]) => void;
}

export interface ManagerUpdatesComponents {
  readonly handler: SessionHandler;
  readonly access?: TaskAccess | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly reportStatus: (update: TaskStatusUpdate) => void;
}

export class ManagerUpdates {
  readonly #components: ManagerUpdatesComponents;
  readonly #init: ManagerUpdatesInit;
  readonly #assignments = new AssignmentsInbox();
  readonly #mesh = new MeshInbox();
  #tunnelKeys: TunnelKeys | undefined;
  #certificates: NodeCertificates | undefined;

  constructor(components: ManagerUpdatesComponents, init: ManagerUpdatesInit) {
    this.#components = components;
    this.#init = init;
  }

  /** A new session begins. */
  restart(): void {
    this.#assignments.restart();
    this.#mesh.restart();
  }

  receive(connection: ManagerConnection, kind: ManagerUpdate, sequence: number): void {
    const { handler } = this.#components;
    switch (kind.case) {
      case "assignments":
        deliver(connection, this.#assignments.receive(kind.value, sequence), (set) => {
          this.#refuse(connection, set.refused);
          handler.onTasks(set.tasks, set.payloads);
        });
        break;
      case "mesh":
        deliver(connection, this.#mesh.receive(kind.value, sequence), (mesh) => {
          connection.hasMesh = true;
          handler.onMesh(mesh);
        });
        break;
      case "overlay":
        deliver(connection, this.#mesh.receiveOverlay(kind.value, sequence), (mesh) =>
          handler.onMesh(mesh),
        );
        break;
      case "askKernelMesh":
        void this.#onInspect(connection, kind.value);
        break;
      case "askTrace":
        void this.#onTrace(connection, kind.value);
        break;
      case "askUsage":
        void this.#onUsage(connection, kind.value);
        break;
      case "listVolumes":
      case "deleteVolume":
        void answerAboutVolumes(this.#components, kind).then((value) =>
          connection.send({ case: "volumesAnswer", value }),
        );
        break;
      case "role":
        handler.onRole(decodeRole(kind.value.role));
        break;
      case "wantedDevices":
        handler.onWantedDevices?.(kind.value.paths);
        break;
      case "awaitedDirectories":
        handler.onAwaitedDirectories?.(kind.value.names);
        break;
      case "trust":
        this.#init.onTrust(kind.value);
        break;
      case "networks":
        this.#init.onNetworks(kind.value.networks.flatMap((bytes) => this.#networkIn(bytes)));
        break;
      case "gossipKeys": {
        const { keys, generation } = kind.value;
        this.#init.onGossipKeys(keys);
        connection.send({ case: "gossipKeysInstalled", value: { generation } });
        break;
      }
      case "tunnelKeys":
        this.#tunnelKeys = decodeTunnelKeys(this.#tunnelKeys, kind.value);
        handler.onTunnelKeys?.(this.#tunnelKeys);
        break;
      case "certificates":
        this.#certificates = decodeCertificates(this.#certificates, kind.value);
        if (!kind.value.more) handler.onCertificates?.(this.#certificates);
        break;
      default:
        kind satisfies never;
    }
  }

  #networkIn(bytes: Uint8Array): readonly Network[] {
    try {
      return [decodeNetwork(bytes)];
    } catch (error) {
      this.#components.log.warn("a network cannot be read and is not shown", { error });
      return [];
    }
  }

  /** Answers a manager's question about the kernel's mesh. Without an answer the manager's request times out. */
  async #onInspect(
    connection: ManagerConnection,
    { question, trafficOnly, withHistory }: AskKernelMesh,
  ): Promise<void> {
    const { handler, log } = this.#components;
    try {
      const what = withHistory ? "history" : trafficOnly ? "traffic" : "all";
      const mesh = Buffer.from(JSON.stringify(await handler.onInspect(what)));
      connection.send({ case: "kernelMesh", value: { question, mesh } });
    } catch (error) {
      log.warn("the kernel's mesh cannot be read", { error });
    }
  }

  async #onTrace(connection: ManagerConnection, { question, packet }: AskTrace): Promise<void> {
    const { handler, log } = this.#components;
    try {
      const asked = decodeTraceQuestion(packet);
      const trace = Buffer.from(JSON.stringify(await handler.onTrace(asked)));
      connection.send({ case: "traceAnswer", value: { question, trace } });
    } catch (error) {
      log.warn("a packet cannot be traced", { error });
    }
  }

  async #onUsage(connection: ManagerConnection, { question }: AskUsage): Promise<void> {
    const usage = (await this.#components.access?.usage()) ?? { tasks: [] };
    connection.send({ case: "usage", value: encodeUsage(question, usage) });
  }

  /** Rejects tasks that this version of Weft cannot read. The others are not affected. */
  #refuse({ version }: ManagerConnection, refused: readonly RefusedTask[]): void {
    const { clock, log, reportStatus } = this.#components;
    for (const { taskID, reason } of refused) {
      const err =
        `this node runs Weft ${VERSION} and cannot read the task that its manager ` +
        `(${version}) assigned: ${reason}; update Weft on this node`;
      log.error("task rejected", { task: taskID, err });
      const timestamp = new Date(clock.now()).toISOString();
      reportStatus({ taskID, status: { timestamp, state: "rejected", message: "assigned", err } });
    }
  }
}

function deliver<T>(
  connection: ManagerConnection,
  received: Received<T>,
  handle: (value: T) => void,
): void {
  if (received.kind === "set") handle(received.value);
  else if (received.kind === "gap") connection.send({ case: "resync", value: {} });
}
