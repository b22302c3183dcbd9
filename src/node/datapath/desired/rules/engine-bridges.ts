/** Recognizes the Docker Engine's bridges by their names. Other bridges may lead to the LAN or to virtual machines. */

const OF_NETWORK = /^br-[\da-f]{12}$/;
const PREFIX = "docker";

export function isEngineBridge(name: string): boolean {
  return name.startsWith(PREFIX) || OF_NETWORK.test(name);
}

/** As patterns for `iifname` and `oifname`. The first covers docker0 and docker_gwbridge before they exist. */
export function engineBridges(bridges: readonly string[]): readonly string[] {
  return [`${PREFIX}*`, ...bridges.filter((name) => OF_NETWORK.test(name))];
}
