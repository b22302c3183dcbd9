import { type Plugins, pluginNotFound } from "../plugins.ts";

/** For a host without plugins. */
export const NO_PLUGINS: Plugins = {
  find: (name) => Promise.reject(pluginNotFound(name)),
  locate: (name) => Promise.reject(pluginNotFound(name)),
};
