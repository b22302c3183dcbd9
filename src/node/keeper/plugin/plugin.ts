/**
 * Handles the Engine's calls one at a time: computes the result, changes the links, saves the state, then
 * answers.
 */

import { isLink } from "../../../kernel/routes/links.ts";
import { isNamespace } from "../../../kernel/system/namespace-file.ts";
import type { PluginRecords } from "../../../shared/plugins/network-plugin.ts";
import type { KeeperState } from "../keeper-state.ts";
import { applyLinkEffect } from "../links.ts";
import type { StateKeeper } from "../state-keeper.ts";
import { handle } from "./driver.ts";
import type { PluginRequest } from "./requests.ts";
import { withRecords } from "./restore.ts";

export interface PluginComponents {
  readonly states: StateKeeper;
  /** Resolves when the endpoints' containers are prepared. Their programs start only after that. */
  readonly onEndpoints: (state: KeeperState) => Promise<void>;
  /** Resolves when this endpoint's container may use its overlay network. Other calls are answered meanwhile. */
  readonly afterJoin: (endpointID: string) => Promise<void>;
  /** Resolves when this sandbox may lose a link. Other calls are answered meanwhile. */
  readonly beforeLeave: (sandboxKey: string) => Promise<void>;
}

export class Plugin {
  readonly #components: PluginComponents;

  constructor(components: PluginComponents) {
    this.#components = components;
  }

  async restore(records: PluginRecords): Promise<void> {
    const { states, onEndpoints } = this.#components;
    await states.change(async (state) => ({
      state: withRecords(state, records, { linkExists: isLink }),
      value: undefined,
    }));
    await onEndpoints(states.current);
  }

  async answer(request: PluginRequest): Promise<Readonly<Record<string, unknown>>> {
    const { states, onEndpoints, afterJoin, beforeLeave } = this.#components;
    if (request.kind === "endpoint.leave") {
      const sandboxKey = states.current.endpoints.get(request.endpointID)?.sandboxKey;
      if (sandboxKey !== undefined) await beforeLeave(sandboxKey);
    }
    const response = await states.change(async (state) => {
      const result = handle(state, request, { linkExists: isLink });
      for (const effect of result.effects) await applyLinkEffect(effect);
      return { state: result.state, value: result.response };
    });
    if (request.kind === "endpoint.join" || request.kind === "endpoint.leave") {
      await onEndpoints(states.current);
    }
    // Before version 28, the Engine creates a starting container's namespace only after this answer.
    if (request.kind === "endpoint.join" && isNamespace(request.sandboxKey)) {
      const isOverlay = states.current.endpoints.get(request.endpointID)?.vni !== undefined;
      if (isOverlay) await afterJoin(request.endpointID);
    }
    return response;
  }
}
