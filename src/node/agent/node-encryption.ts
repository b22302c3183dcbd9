/**
 * This node's part in encrypted networks: has the kernel use the keys that the managers ask for, and reports the public ones
 * with the node's description.
 */
import { isDeepStrictEqual } from "node:util";
import type { Clock, Timer } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { MissingWireGuardError } from "../../kernel/wireguard/wireguard-socket.ts";
import type { NodeEncryption } from "../../shared/cluster/objects.ts";
import type { EncryptedPeer, EncryptionReport } from "../../shared/mesh/tunnel-peers.ts";
import type { AppliedKeys, EncryptionView, OwnKeys } from "../datapath/index.ts";
import type { FactsOf } from "./facts.ts";

/** The encrypted tunnels of this host. */
export interface TunnelEncryption {
  /** The keys that the last daemon left. Rejects with MissingWireGuardError if the kernel cannot encrypt. */
  left(): Promise<OwnKeys>;
  /** Rejects with MissingWireGuardError if the kernel cannot encrypt. */
  apply(view: EncryptionView): Promise<AppliedKeys>;
  reset(): Promise<void>;
  peers(): Promise<readonly EncryptedPeer[]>;
  /** Calls back when an audit has found other keys than the last `apply`. */
  watch(onChange: () => void): void;
}

export interface NodeEncryptorComponents {
  readonly facts: FactsOf<"NodeEncryptor">;
  readonly nodeID: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Without it this node cannot encrypt. */
  readonly tunnels: TunnelEncryption | undefined;
}

/** Handshakes are checked after this, and less often while nodes do not answer. */
const AGAIN_MS = 500;
const AGAIN_MS_MAX = 30_000;
/** The kernel may get its module at any time. */
const MISSING_MS = 60_000;
/** The node reports a failure that lasts for this many attempts. */
const FAILURES_TOLERATED = 5;

const NO_TUNNELS = "this host cannot encrypt";
const NO_KEYS: NodeEncryption = { keys: [], sendsWith: 0 };

/** Only a kernel without WireGuard cannot. After any other failure the node tries again, and sends nothing unencrypted. */
export async function canEncrypt(tunnels: TunnelEncryption | undefined): Promise<boolean> {
  const isLasting = (error: unknown) => error instanceof MissingWireGuardError;
  return (
    (await tunnels?.left().then(
      () => true,
      (error) => !isLasting(error),
    )) ?? false
  );
}

export class NodeEncryptor {
  readonly #components: NodeEncryptorComponents;
  readonly #loop: Reconciler;
  #timer: Timer | undefined;
  #againMs = AGAIN_MS;
  #failures = 0;

  constructor(components: NodeEncryptorComponents) {
    const { facts, clock, log, tunnels } = components;
    this.#components = components;
    this.#loop = new Reconciler({
      clock,
      pass: () => this.#pass(),
      onError: (error) => log.warn("encrypted networks are not up to date", { error }),
    });
    facts.watch(["tunnelKeys"], () => this.#checkAgain());
    tunnels?.watch(() => this.#checkAgain());
    // The managers must know whether this node can encrypt before the cluster has an encrypted network.
    this.#loop.markDirty();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.#loop.stop();
  }

  idle(): Promise<void> {
    return this.#loop.idle();
  }

  async report(): Promise<EncryptionReport> {
    const { facts, tunnels } = this.#components;
    const { encryption, tunnelKeys } = facts.now;
    const { problem = "" } = encryption ?? NO_KEYS;
    const peers = problem === "" ? await tunnels?.peers() : undefined;
    return { generation: tunnelKeys?.generation ?? 0, problem, peers: peers ?? [] };
  }

  #checkAgain(): void {
    this.#againMs = AGAIN_MS;
    this.#loop.markDirty();
  }

  async #pass(): Promise<void> {
    const { facts, nodeID, tunnels } = this.#components;
    const { tunnelKeys } = facts.now;
    this.#timer?.cancel();
    if (tunnelKeys === undefined) return await this.#reportLeft();
    const { generation, port, nodes } = tunnelKeys;
    if (generation === 0) {
      await tunnels?.reset();
      return await this.#reportLeft();
    }
    const self = nodes.get(nodeID);
    if (self === undefined) return;
    const others = [...nodes.values()].filter((node) => node !== self);
    try {
      if (tunnels === undefined) throw new MissingWireGuardError(NO_TUNNELS);
      const view = { generation, port, address: self.address, others };
      const { keys, sendsWith, isWaiting } = await tunnels.apply(view);
      this.#failures = 0;
      this.#report({ keys, sendsWith });
      if (isWaiting) this.#applyAgain();
    } catch (error) {
      this.#onFailure(error);
    }
  }

  /**
   * Before managers ask for keys, and in clusters without encrypted networks. After a restart of the daemon, the other
   * nodes still use the keys of this one. Without this report they would drop its packets until it has reported them.
   */
  async #reportLeft(): Promise<void> {
    try {
      const { tunnels } = this.#components;
      if (tunnels === undefined) throw new MissingWireGuardError(NO_TUNNELS);
      this.#report(await tunnels.left());
      this.#failures = 0;
    } catch (error) {
      this.#onFailure(error);
    }
  }

  #applyAgain(): void {
    this.#arm(this.#againMs);
    this.#againMs = Math.min(this.#againMs * 2, AGAIN_MS_MAX);
  }

  /** The managers assign no task of an encrypted network to a node with a problem. */
  #onFailure(error: unknown): void {
    if (error instanceof MissingWireGuardError) {
      this.#report({ ...NO_KEYS, problem: "has no WireGuard in its kernel" });
      this.#arm(MISSING_MS);
      return;
    }
    this.#failures += 1;
    const { encryption } = this.#components.facts.now;
    // There is no session before the first report.
    if (this.#failures >= FAILURES_TOLERATED || encryption === undefined) {
      this.#report({ ...(encryption ?? NO_KEYS), problem: `cannot encrypt: ${messageOf(error)}` });
    }
    throw error;
  }

  #arm(delayMs: number): void {
    this.#timer?.cancel();
    const { clock } = this.#components;
    this.#timer = clock.timer("encryption", delayMs, () => this.#loop.markDirty());
  }

  #report(encryption: NodeEncryption): void {
    const { facts } = this.#components;
    if (!isDeepStrictEqual(facts.now.encryption, encryption)) facts.set("encryption", encryption);
  }
}
