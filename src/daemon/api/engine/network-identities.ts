/** The names and labels of the Engine's networks. A network keeps both, and no ID returns, so the Engine is asked once. */

import { type DockerNetwork, decodeNetwork } from "../../../shared/docker/engine-objects.ts";
import { type EngineProxy, jsonOf } from "./engine-proxy.ts";

/** The maximum of remembered networks. The Engine is asked again about others. */
const NETWORKS_MAX = 5_000;

export type NetworkIdentity = Pick<DockerNetwork, "Id" | "Name" | "Labels">;

export class NetworkIdentities {
  readonly #engine: Pick<EngineProxy, "get">;
  readonly #known = new Map<string, NetworkIdentity | undefined>();

  constructor(engine: Pick<EngineProxy, "get">) {
    this.#engine = engine;
  }

  /** Undefined if the network was removed before the first call. */
  async of(networkID: string, signal: AbortSignal): Promise<NetworkIdentity | undefined> {
    if (this.#known.has(networkID)) return this.#known.get(networkID);
    const answer = await this.#engine.get(`/networks/${encodeURIComponent(networkID)}`, signal);
    if (answer.status !== 200 && answer.status !== 404) return undefined;
    const found = answer.status === 200 ? decodeNetwork(jsonOf(answer)) : undefined;
    const identity = found && { Id: found.Id, Name: found.Name, Labels: found.Labels };
    this.#known.delete([...this.#known.keys()].at(-NETWORKS_MAX) ?? "");
    this.#known.set(networkID, identity);
    return identity;
  }
}
