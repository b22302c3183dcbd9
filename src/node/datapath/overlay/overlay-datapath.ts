/**
 * Applies overlay networks to this node's kernel: links, the host's rules, and virtual IPs in the containers'
 * namespaces. The datapath calls it, one call at a time. The cost depends on the changes.
 */

import { isDeepStrictEqual } from "node:util";
import { defined } from "../../../base/data/defined.ts";
import { commit } from "../../../kernel/nft/commit.ts";
import { decodeTable } from "../../../kernel/nft/decode.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { planTransaction } from "../../../kernel/nft/nft-plan.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import type { NftTransaction } from "../../../kernel/nft/transaction.ts";
import { isLink, linkNames } from "../../../kernel/routes/links.ts";
import type { NetworkListing } from "../../../kernel/routes/network-objects.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import {
  BRIDGE_PREFIX,
  bridgeName,
  PORT_PREFIX,
  TUNNEL_PREFIX,
  tunnelName,
} from "../../../shared/mesh/overlay-links.ts";
import { type MeshView } from "../desired/mesh-view.ts";
import { hostNetwork } from "../host/host-network.ts";
import { kernelHasIPv6 } from "../host/ipv6-host.ts";
import type { Drift } from "../plan/drifts.ts";
import { driftsOf } from "../plan/drifts.ts";
import { linkDrifts } from "./describe.ts";
import { desiredLinks, type OverlayHost, type OverlayOnHost } from "./desired-links.ts";
import type { FastPath, FastScope } from "./fast-path.ts";
import { hostRules, OVERLAY_TABLE } from "./host-rules.ts";
import { LocalNetworks } from "./local-networks.ts";
import { lostAddresses } from "./lost-addresses.ts";
import { type Networks, narrow } from "./narrow-networks.ts";
import { overlayChanges } from "./overlay-command.ts";
import type { OverlayPlan } from "./overlay-plan.ts";
import { planLinks } from "./overlay-plan.ts";
import { EMPTY_OVERLAYS, type OverlayState } from "./overlay-state.ts";
import { decodeLinks } from "./read-links.ts";
import { SandboxLists } from "./sandbox-lists.ts";
import type { Sandboxes } from "./sandboxes.ts";

export interface OverlayDatapathComponents {
  readonly nft: Nft;
  readonly sandboxes: Sandboxes;
  readonly fastPath: FastPath;
  /** Is called before each change to the host's kernel. */
  readonly noteChange: () => void;
}

/** Result of reading the state once. */
export interface OverlaysFound {
  readonly links: OverlayState;
  readonly rules: Ruleset;
}

const NOTHING_FOUND: OverlaysFound = { links: EMPTY_OVERLAYS, rules: new Map() };

interface Difference {
  readonly links: OverlayPlan;
  readonly rules: NftTransaction;
  readonly fast: FastScope;
}

const OWN_LINKS = new RegExp(`^(${BRIDGE_PREFIX}|${TUNNEL_PREFIX}|${PORT_PREFIX})[0-9a-f]{6,}$`);

export class OverlayDatapath {
  readonly #nft: Nft;
  readonly #sandboxes: Sandboxes;
  readonly #fastPath: FastPath;
  readonly #noteChange: () => void;
  /** Undefined when the state must be read back. */
  #actual: Networks | undefined;
  #host: OverlayHost | undefined;
  readonly #local = new LocalNetworks();
  readonly #lists = new SandboxLists();

  constructor({ nft, sandboxes, fastPath, noteChange }: OverlayDatapathComponents) {
    this.#fastPath = fastPath;
    this.#noteChange = noteChange;
    this.#nft = nft;
    this.#sandboxes = sandboxes;
  }

  /** Resolves with the number of commands. `localAddress`: the host's own address behind NAT. */
  async apply(view: MeshView, localAddress: string | undefined): Promise<number> {
    try {
      return await this.#applyOnce(view, localAddress);
    } catch {
      // The keeper may have made a bridge for its first container, or another program changed something. Read back and
      // try once more.
      this.#actual = undefined;
      return await this.#applyOnce(view, localAddress);
    }
  }

  async #applyOnce(view: MeshView, localAddress: string | undefined): Promise<number> {
    const wanted = this.#networksOf(view, localAddress);
    const difference = await this.#difference(wanted);
    const { links, rules } = difference;
    await this.#execute(view, wanted, difference);
    return links.additions.length + rules.length + links.removals.length;
  }

  /** Reads the networks' state that `listing` does not contain. Changes nothing in this object. */
  async readBack(listing: NetworkListing): Promise<OverlaysFound> {
    const isAny = listing.links.some((link) => OWN_LINKS.test(link.name));
    if (!isAny) return NOTHING_FOUND;
    return { links: decodeLinks(listing), rules: await this.#readRules() };
  }

  /** Repairs differences between the state that was read and the view, and returns them. */
  async audit(
    view: MeshView,
    localAddress: string | undefined,
    found: OverlaysFound,
  ): Promise<Drift[]> {
    this.#actual = undefined;
    const wanted = this.#networksOf(view, localAddress);
    const difference = differenceFrom(found, wanted);
    const drifts = await this.#execute(view, wanted, difference);
    return [
      ...linkDrifts(difference.links),
      ...driftsOf({ additions: [], transaction: difference.rules, removals: [] }),
      ...drifts,
      ...(await this.#sandboxes.audit()),
    ];
  }

  /** The applied state of the networks that have one of these links. */
  appliedAt(names: ReadonlySet<string>): OverlayState {
    if (this.#actual === undefined) return EMPTY_OVERLAYS;
    const isNamed = ({ vni, links }: OverlayOnHost) =>
      [bridgeName(vni), tunnelName(vni), ...links.map(({ link }) => link)].some((name) =>
        names.has(name),
      );
    return desiredLinks(this.#actual.host, this.#actual.local.filter(isNamed));
  }

  /** Removes everything from the host. Rules in containers end with them. */
  async reset(): Promise<void> {
    await this.#sandboxes.stop();
    const rules = await this.#readRules();
    const names = [...linkNames()].filter((name) => OWN_LINKS.test(name));
    this.#fastPath.reset();
    await commit(this.#nft, planTransaction(rules, new Map()));
    await hostNetwork.remove(names.map((name) => ({ kind: "link.delete", name })));
    this.#actual = undefined;
    this.#lists.forget();
  }

  async stop(): Promise<void> {
    await this.#sandboxes.stop();
  }

  /** After an apply, only the changed networks of both states. With thousands of networks, the others cost nothing. */
  async #difference(wanted: Networks): Promise<Difference> {
    if (this.#actual === undefined) {
      const [links, rules] = await this.#readIfAny(wanted);
      return differenceFrom({ links, rules }, wanted);
    }
    const { before, after, unchanged } = narrow(this.#actual, wanted);
    const links = desiredLinks(after.host, after.local);
    const left = desiredLinks(before.host, before.local);
    return {
      links: planLinks(withoutLeft(left, links), links),
      rules: planTransaction(
        hostRules(before.host, [...unchanged, ...before.local]),
        hostRules(after.host, [...unchanged, ...after.local]),
      ),
      fast: { bridges: new Set([...left.bridges.keys(), ...links.bridges.keys()]), state: links },
    };
  }

  async #execute(
    { tunnelBroken }: MeshView,
    wanted: Networks,
    { links, rules, fast }: Difference,
  ): Promise<readonly Drift[]> {
    // The kernel's state is unknown until all commands are done.
    this.#actual = undefined;
    if (links.additions.length + rules.length > 0) {
      this.#noteChange();
      await hostNetwork.change(links.additions.flatMap(overlayChanges));
      await commit(this.#nft, rules);
    }
    // All new links exist and no old ones are removed yet. So the fast path and the bridge lead to the same ports.
    const drifts = await this.#fastPath.apply({ ...fast, tunnelBroken: tunnelBroken === true });
    // The next daemon finds the same lost addresses until the removals are done.
    const lost = lostAddresses(links.removals, wanted.local);
    await this.#sandboxes.apply(this.#lists.update(wanted), lost);
    if (links.removals.length > 0) {
      this.#noteChange();
      await hostNetwork.remove(links.removals.flatMap(overlayChanges));
      await this.#sandboxes.makeUnreachable(lost);
    }
    this.#actual = wanted;
    return drifts;
  }

  /** A host without overlay networks is not read. */
  async #readIfAny({ local }: Networks): Promise<[OverlayState, Ruleset]> {
    if (local.length > 0) return await this.#read();
    const names = linkNames();
    return [...names].some((name) => OWN_LINKS.test(name))
      ? await this.#read()
      : [EMPTY_OVERLAYS, new Map()];
  }

  async #read(): Promise<[OverlayState, Ruleset]> {
    return await Promise.all([hostNetwork.list().then(decodeLinks), this.#readRules()]);
  }

  async #readRules(): Promise<Ruleset> {
    const listing = await this.#nft.list(`table ${OVERLAY_TABLE}`);
    return listing === undefined ? new Map() : new Map([[OVERLAY_TABLE, decodeTable(listing)]]);
  }

  /** Returns the same objects for unchanged networks, and for an unchanged host. */
  #networksOf(view: MeshView, localAddress: string | undefined): Networks {
    const host = hostOf(view, localAddress);
    const isSame = isDeepStrictEqual(this.#host, host);
    this.#host = isSame && this.#host !== undefined ? this.#host : host;
    return { host: this.#host, local: this.#localNetworks(view) };
  }

  #localNetworks(view: MeshView): readonly OverlayOnHost[] {
    if (this.#actual !== undefined) return this.#local.update(view, isLink, true);
    const there = linkNames();
    return this.#local.update(view, (link) => there.has(link), false);
  }
}

function differenceFrom({ links, rules }: OverlaysFound, wanted: Networks): Difference {
  const state = desiredLinks(wanted.host, wanted.local);
  return {
    links: planLinks(links, state),
    rules: planTransaction(rules, hostRules(wanted.host, wanted.local)),
    fast: { state },
  };
}

function hostOf(view: MeshView, localAddress: string | undefined): OverlayHost {
  return {
    selfIndex: view.self.index,
    tunnelAddress: tunnelAddressOf(view.self),
    dataPathPort: view.dataPathPort,
    ipv6: kernelHasIPv6(),
    ...defined({ localAddress }),
    peers: new Map(view.peers.map((peer) => [peer.index, tunnelAddressOf(peer)])),
  };
}

/**
 * Leaves out the ports of removed containers. Their links are gone, and must not prevent the removal of their bridge.
 */
function withoutLeft(before: OverlayState, after: OverlayState): OverlayState {
  const stays = (name: string) => before.tunnels.has(name) || after.ports.has(name);
  return { ...before, ports: new Map([...before.ports].filter(([name]) => stays(name))) };
}
