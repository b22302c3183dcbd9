/**
 * All commands. Each module is loaded on use, which keeps the daemon's code out of the keeper's memory. Only main.ts may
 * import this file: the compiled main.js then names the keeper's part, by which keeper-version.ts recognizes another build.
 */
import type { Command, NamedCommand } from "./command.ts";

export const COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  daemon: async () => (await import("./daemon.ts")).daemonCommand,
  keeper: async () => (await import("./keeper.ts")).keeperCommand,
  doctor: async () => (await import("./doctor.ts")).doctorCommand,
  "docker-socket": async () => (await import("./docker-socket.ts")).dockerSocketCommand,
  reset: async () => (await import("./recovery/reset.ts")).resetCommand,
  backup: async () => (await import("./recovery/backup.ts")).backupCommand,
  restore: async () => (await import("./recovery/restore.ts")).restoreCommand,
  repair: async () => (await import("./recovery/repair.ts")).repairCommand,
  reconnect: async () => (await import("./recovery/reconnect.ts")).reconnectCommand,
  why: async () => (await import("./reports/why.ts")).whyCommand,
  nodes: async () => (await import("./reports/nodes.ts")).nodesCommand,
  stats: async () => (await import("./reports/stats.ts")).statsCommand,
  volume: async () => (await import("./volume/volume.ts")).volumeCommand,
  promote: async () => (await import("./promote.ts")).promoteCommand,
  rebalance: async () => (await import("./rebalance/rebalance.ts")).rebalanceCommand,
  mesh: async () => (await import("./reports/mesh.ts")).meshCommand,
  trace: async () => (await import("./reports/trace.ts")).traceCommand,
  floating: async () => (await import("./reports/floating.ts")).floatingCommand,
  gossip: async () => (await import("./reports/gossip.ts")).gossipCommand,
  encryption: async () => (await import("./reports/encryption.ts")).encryptionCommand,
  acme: async () => (await import("./acme/acme.ts")).acmeCommand,
  http: async () => (await import("./http.ts")).httpCommand,
  config: async () => (await import("./set-payload.ts")).setPayloadCommand("config"),
  secret: async () => (await import("./set-payload.ts")).setPayloadCommand("secret"),
  import: async () => (await import("./import.ts")).importCommand,
  compose: async () => (await import("./compose.ts")).composeCommand,
  ui: async () => (await import("./ui.ts")).uiCommand,
  lb: async () => (await import("./balancer/lb.ts")).lbCommand,
  demo: async () => (await import("./demo.ts")).demoCommand,
  completion: async () => (await import("./help/completion.ts")).completionCommand,
  version: async () => (await import("./version.ts")).versionCommand,
};

export async function loadCommands(): Promise<readonly NamedCommand[]> {
  return await Promise.all(
    Object.entries(COMMANDS).map(async ([name, load]) => [name, await load()] as const),
  );
}
