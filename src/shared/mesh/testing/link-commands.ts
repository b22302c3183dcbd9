/** Commands that make the same bridges and ports as the keeper, for hosts without one. */

/** For `ip`. */
export function bridgeCommands(name: string): readonly string[] {
  return [`link add ${name} type bridge mcast_snooping 0`, `link set ${name} up`];
}

/** For `ip`: makes the link a port of the bridge. */
export function portCommands(port: string, bridge: string): readonly string[] {
  return [
    `link set ${port} master ${bridge}`,
    `link set ${port} type bridge_slave learning off`,
    `link set ${port} up`,
  ];
}

/** For `bridge`: frames to this address leave by this port. */
export function portEntryCommand(port: string, mac: string): string {
  return `fdb replace ${mac} dev ${port} master static`;
}
