/** `node:os` of a simulated host. */
import type { NetworkInterfaceInfo } from "node:os";
import { currentProcess } from "../world/process.ts";

export { constants, endianness } from "node:os";

export const tmpdir = () => "/tmp";

export function hostname(): string {
  return currentProcess().host.name;
}

export function networkInterfaces(): Record<string, NetworkInterfaceInfo[]> {
  const { host } = currentProcess();
  host.interfaceListings += 1;
  const { address } = host;
  const link = { family: "IPv4", mac: "00:00:00:00:00:00", netmask: "255.255.255.0" } as const;
  return {
    lo: [{ ...link, address: "127.0.0.1", cidr: "127.0.0.1/24", internal: true }],
    eth0: [{ ...link, address, cidr: `${address}/24`, internal: false }],
  };
}
