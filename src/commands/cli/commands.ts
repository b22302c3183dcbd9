/**
 * All commands. Each module is loaded on use, which keeps the daemon's code out of the keeper's memory. Only main.ts may
 * import this file: the compiled main.js then names the keeper's part, by which keeper-version.ts recognizes another build.
 */
import type { NamedCommand } from "./command.ts";
import { type CommandGroups, loadGroups } from "./command-groups.ts";
import { DAILY_COMMANDS } from "./daily-commands.ts";

export const GROUPS: CommandGroups = {
  "Daily work": {
    ...DAILY_COMMANDS,
    ui: async () => (await import("./ui.ts")).uiCommand,
    doctor: async () => (await import("./doctor.ts")).doctorCommand,
  },
  "Services and their data": {
    compose: async () => (await import("./compose.ts")).composeCommand,
    config: async () => (await import("./set-payload.ts")).setPayloadCommand("config"),
    secret: async () => (await import("./set-payload.ts")).setPayloadCommand("secret"),
    promote: async () => (await import("./promote.ts")).promoteCommand,
    rebalance: async () => (await import("./rebalance/rebalance.ts")).rebalanceCommand,
    maintenance: async () => (await import("./maintenance.ts")).maintenanceCommand,
    rm: async () => (await import("./rm.ts")).rmCommand,
    volume: async () => (await import("./volume/volume.ts")).volumeCommand,
  },
  "Host names and traffic": {
    acme: async () => (await import("./acme/acme.ts")).acmeCommand,
    http: async () => (await import("./http.ts")).httpCommand,
    floating: async () => (await import("./reports/floating.ts")).floatingCommand,
    lb: async () => (await import("./balancer/lb.ts")).lbCommand,
    mesh: async () => (await import("./reports/mesh.ts")).meshCommand,
    trace: async () => (await import("./reports/trace.ts")).traceCommand,
    gossip: async () => (await import("./reports/gossip.ts")).gossipCommand,
    encryption: async () => (await import("./reports/encryption.ts")).encryptionCommand,
  },
  Installation: {
    setup: async () => (await import("./setup.ts")).setupCommand,
    gate: async () => (await import("./gate/gate.ts")).gateCommand,
    notify: async () => (await import("./notify.ts")).notifyCommand,
    "docker-socket": async () => (await import("./docker-socket.ts")).dockerSocketCommand,
    import: async () => (await import("./import.ts")).importCommand,
    demo: async () => (await import("./demo.ts")).demoCommand,
    completion: async () => (await import("./help/completion.ts")).completionCommand,
    version: async () => (await import("./version.ts")).versionCommand,
  },
  "Backups and recovery": {
    snapshot: async () => (await import("./snapshot/snapshot.ts")).snapshotCommand,
    backup: async () => (await import("./recovery/backup.ts")).backupCommand,
    restore: async () => (await import("./recovery/restore.ts")).restoreCommand,
    repair: async () => (await import("./recovery/repair.ts")).repairCommand,
    reconnect: async () => (await import("./recovery/reconnect.ts")).reconnectCommand,
    reset: async () => (await import("./recovery/reset.ts")).resetCommand,
  },
  "Started by systemd": {
    daemon: async () => (await import("./daemon.ts")).daemonCommand,
    keeper: async () => (await import("./keeper.ts")).keeperCommand,
  },
};

export function loadCommands(): Promise<readonly NamedCommand[]> {
  return loadGroups(GROUPS);
}
