/** Whether this machine's kernel has WireGuard. Tests of encrypted networks need it. */
import { runTool } from "../../src/kernel/system/run.ts";

export async function hasWireGuard(): Promise<boolean> {
  const device = ["ip", "link", "add", "wg", "type", "wireguard"];
  return (await runTool("unshare", ["--net", ...device])).status === 0;
}
