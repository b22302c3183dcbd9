/**
 * Decides when this host starts to forward IPv4. An Engine that uses iptables sets the policy of FORWARD to DROP only
 * if forwarding is off when it starts. Otherwise the host would route between all its networks. Weft therefore waits
 * for the Engine, unless the Engine does not start.
 */
import type { Clock } from "../../base/clock.ts";
import { delay } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { RunTool } from "../../kernel/system/run.ts";
import { closeForEngine, type Datapath, reopenForEngine } from "../../node/datapath/index.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { ENGINE_AWAY_MS } from "../../node/engine/engine.ts";
import { decodeInfo, type EngineInfo } from "../../shared/docker/engine-objects.ts";

/** The interval and the timeout of requests to an Engine that does not answer. */
const ENGINE_POLL_MS = 500;
const ENGINE_POLL_TIMEOUT_MS = 2_000;

/** The time for the Engine to answer GET /info. Then it is assumed to use iptables. */
const ENGINE_INFO_TIMEOUT_MS = 5_000;

export interface HostForwardingComponents {
  readonly engine: Pick<EngineClient, "ping" | "call">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly run: RunTool;
  /** Whether the kernel forwards IPv4 now. */
  readonly isForwarding: () => boolean;
  readonly startForwarding: () => Promise<void>;
}

export class HostForwarding {
  readonly #components: HostForwardingComponents;
  #mayForward = false;
  #isLeft = false;
  #isEngineUp = false;
  /** Whether Weft has set the policy of FORWARD in place of the Engine. */
  #hasClosed = false;

  constructor(components: HostForwardingComponents) {
    this.#components = components;
  }

  /** Whether forwarding may be turned on now. */
  get mayForward(): boolean {
    return this.#mayForward;
  }

  /** Whether the Engine leaves the policy for forwarded packets to others, as it does with nftables. */
  get isLeft(): boolean {
    return this.#isLeft;
  }

  /** Resolves when there is nothing more to decide, or when the signal is aborted. */
  async watch(datapath: Pick<Datapath, "audit" | "uplink">, signal: AbortSignal): Promise<void> {
    const { log } = this.#components;
    const up = this.#waitForEngine(datapath, signal).catch((error: unknown) =>
      log.debug("the kernel is not compared again after the Engine's start", { error }),
    );
    const away = this.#goWithoutEngine(datapath, signal).catch((error: unknown) => {
      if (!signal.aborted) log.error("this host does not forward", { error });
    });
    await Promise.all([up, away]);
  }

  async #waitForEngine(datapath: Pick<Datapath, "audit">, signal: AbortSignal): Promise<void> {
    const { clock, engine, run } = this.#components;
    for (;;) {
      try {
        await engine.ping({ timeoutMs: ENGINE_POLL_TIMEOUT_MS, signal });
        break;
      } catch {
        await delay(clock, "engine up", ENGINE_POLL_MS, signal);
      }
    }
    this.#isEngineUp = true;
    this.#isLeft = await usesNftables(engine);
    if (this.#isLeft && this.#hasClosed) await reopenForEngine(run);
    await this.#forward(datapath);
  }

  async #goWithoutEngine(
    datapath: Pick<Datapath, "audit" | "uplink">,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, isForwarding, startForwarding, log, run } = this.#components;
    await delay(clock, "engine away", ENGINE_AWAY_MS, signal);
    // If the host forwards, the Engine or an administrator has set that.
    if (this.#isEngineUp || datapath.uplink === undefined || isForwarding()) return;
    log.warn("the Docker Engine does not start: this host forwards for the mesh alone");
    this.#hasClosed = true;
    await closeForEngine(run);
    await startForwarding();
    await this.#forward(datapath);
  }

  async #forward(datapath: Pick<Datapath, "audit">): Promise<void> {
    // The first audit may have seen a firewall that the Engine was still making.
    await datapath.audit().catch(() => {});
    this.#mayForward = true;
    await datapath.audit();
  }
}

/**
 * Whether the Engine uses nftables. An Engine before 28.1 does not name its firewall backend, and always uses iptables.
 */
async function usesNftables(engine: Pick<EngineClient, "call">): Promise<boolean> {
  const init = { timeoutMs: ENGINE_INFO_TIMEOUT_MS };
  return isNftables(decodeInfo(await engine.call("GET", "/info", init).catch(() => undefined)));
}

/** Whether an answer to `GET /info` names nftables as the backend: "nftables" or "nftables+firewalld". */
export function isNftables(info: EngineInfo): boolean {
  return info.FirewallBackend.Driver.startsWith("nftables");
}
