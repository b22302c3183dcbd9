/** The commands of daily work that load no further parts. `bin/weft` and packaging/container/laptop-weft.sh list them too. */
import type { Loaders } from "./command-groups.ts";

export const DAILY_COMMANDS: Loaders = {
  deploy: async () => (await import("./deploy.ts")).deployCommand,
  releases: async () => (await import("./reports/releases.ts")).releasesCommand,
  rollback: async () => (await import("./rollback.ts")).rollbackCommand,
  why: async () => (await import("./reports/why.ts")).whyCommand,
  logs: async () => (await import("./logs/logs.ts")).logsCommand,
  run: async () => (await import("./run/run.ts")).runCommand,
  stats: async () => (await import("./reports/stats.ts")).statsCommand,
  nodes: async () => (await import("./reports/nodes.ts")).nodesCommand,
};
