/**
 * Finds local tasks that lost their network: the host's end of their link was deleted, and only the Engine can make another.
 * A container that ends also loses its link, a moment before the Engine reports its end. So a link counts as deleted only when
 * it is missing twice in a row.
 */

import { type Clock, type Timer } from "../../../base/clock.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import { withoutPrefixLength } from "../../../base/net/ip-address.ts";
import type { NetworkAttachment, Task } from "../../../shared/cluster/objects.ts";
import { attachedNetwork, type Mesh } from "../../../shared/mesh/mesh.ts";
import { overlayLinkKey } from "../../datapath/index.ts";
import type { FactsOf } from "../facts.ts";
import type { MeshDatapath } from "../mesh/applier.ts";

/** A check follows each event after this time, and is repeated while a link is missing. */
const CHECK_MS = 1_000;

export interface LinkWatchComponents {
  readonly facts: FactsOf<"LinkWatch">;
  readonly datapath: Pick<MeshDatapath, "lostAddresses" | "watchLinks">;
  readonly clock: Clock;
}

export class LinkWatch implements Startable {
  readonly #components: LinkWatchComponents;
  #timer: Timer | undefined;
  #check: Promise<void> = Promise.resolve();
  #stopped = false;
  /** Missing at the last check. */
  #missing: ReadonlySet<string> = new Set();

  constructor(components: LinkWatchComponents) {
    this.#components = components;
  }

  start(): void {
    this.#components.datapath.watchLinks(() => this.#checkSoon());
    this.#checkSoon();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#check;
  }

  #checkSoon(): void {
    if (this.#stopped) return;
    this.#timer ??= this.#components.clock.timer("link-watch", CHECK_MS, () => {
      this.#timer = undefined;
      // Links that cannot be listed are listed at the next check.
      this.#check = this.#checkOnce().catch(() => this.#checkSoon());
    });
  }

  async #checkOnce(): Promise<void> {
    const { facts, datapath } = this.#components;
    const missing = await datapath.lostAddresses();
    const lost = new Set(missing.filter((link) => this.#missing.has(link)));
    this.#missing = new Set(missing);
    const known = facts.now.lostLinks;
    const isSame = lost.symmetricDifference(known).size === 0;
    if (!isSame) facts.set("lostLinks", lost);
    if (missing.length > 0) this.#checkSoon();
  }
}

/** The task's links, as the datapath names them: by an address, in overlay networks with the VNI before it. */
export function linksOf(task: Task, mesh: Mesh | undefined): readonly string[] {
  return task.networksAttachments.flatMap((attachment) => linkOf(attachment, mesh) ?? []);
}

export function linkOf(
  { network, addresses: [first] }: NetworkAttachment,
  mesh: Mesh | undefined,
): string | undefined {
  if (first === undefined) return undefined;
  const address = withoutPrefixLength(first);
  if (network.overlay !== true) return address;
  const vni = attachedNetwork(mesh, network)?.vni;
  return vni === undefined ? undefined : overlayLinkKey(vni, address);
}
