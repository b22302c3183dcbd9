/** Docker's plugins of this host. */
import { NotFoundError } from "../../base/errors.ts";

export interface Plugins {
  /** Rejects if there is no such plugin, if it is disabled, or if it does not provide the capability. */
  find(name: string, capability: string): Promise<Plugin>;
  /** The same for a plugin with a protocol of its own, such as CSI. It has to be a managed one (`docker plugin install`). */
  locate(name: string, capability: string): Promise<ManagedPlugin>;
}

export interface Plugin {
  /** Calls one of the plugin's methods, such as `SecretProvider.GetSecret`. No error has a part of the answer's content. */
  call(method: string, body: unknown): Promise<unknown>;
}

export interface ManagedPlugin {
  readonly socketPath: string;
  /** The host's path for one of the plugin's own paths. */
  hostPath(path: string): string;
}

export function pluginNotFound(name: string): NotFoundError {
  return new NotFoundError(`plugin ${JSON.stringify(name)} not found`);
}
