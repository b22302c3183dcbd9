/** The address that the Engine has for `host-gateway` in `--host NAME:host-gateway`. Its API does not answer it. */
import { readFile } from "node:fs/promises";
import { type Json, listOf, recordOf, stringOf, stringsOf } from "../../../base/data/decode.ts";
import { textOfFile } from "../../../base/disk/user-files.ts";
import { formatAddress, parseCidr } from "../../../shared/cluster/cidr.ts";
import type { EngineClient } from "./engine-client.ts";

const ENGINE_CONFIG = "/etc/docker/daemon.json";

/** The configured address, or else the host's on the default bridge. Undefined on an Engine without that bridge. */
export async function hostGatewayOf(client: EngineClient): Promise<string | undefined> {
  const config = await readFile(ENGINE_CONFIG).then(textOfFile, () => "{}");
  const network = await client.call("GET", "/networks/bridge").catch(() => undefined);
  return configuredGateway(config) ?? bridgeGateway(recordOf(network));
}

/** From Engine 28 on, the setting is a list. */
export function configuredGateway(text: string): string | undefined {
  let config: Json;
  try {
    config = recordOf(JSON.parse(text));
  } catch {
    return undefined;
  }
  return stringOf(config["host-gateway-ip"]) ?? stringsOf(config["host-gateway-ips"])[0];
}

/** Engine 20.10 shows no gateway for a subnet that it chose itself. It is the subnet's first address. */
export function bridgeGateway(network: Json): string | undefined {
  const [ipam] = listOf(recordOf(network["IPAM"])["Config"]).map(recordOf);
  const [gateway, subnet] = [stringOf(ipam?.["Gateway"]), stringOf(ipam?.["Subnet"])];
  if (gateway !== undefined && gateway !== "") return gateway;
  return subnet === undefined ? undefined : formatAddress(parseCidr(subnet).base + 1);
}
