/** The address that the Engine has for `host-gateway` in `--host NAME:host-gateway`. Its API does not answer it. */
import { readFile } from "node:fs/promises";
import { decodeAscii } from "../../../base/text/encoding.ts";
import { formatAddress, parseCidr } from "../../../shared/cluster/networks/cidr.ts";
import { decodeNetwork } from "../../../shared/docker/engine-objects.ts";
import { decoder, object, optionalText, texts } from "../../../shared/docker/fields.ts";
import type { EngineClient } from "./engine-client.ts";

const ENGINE_CONFIG = "/etc/docker/daemon.json";
const decodeConfig = decoder(
  object({ "host-gateway-ip": optionalText, "host-gateway-ips": texts }),
);

/** The configured address, or else the host's on the default bridge. Undefined on an Engine without that bridge. */
export async function hostGatewayOf(client: EngineClient): Promise<string | undefined> {
  const config = await readFile(ENGINE_CONFIG).then(decodeAscii, () => "{}");
  const network = await client.call("GET", "/networks/bridge").catch(() => undefined);
  return configuredGateway(config) ?? bridgeGateway(network);
}

/** From Engine 28 on, the setting is a list. */
export function configuredGateway(text: string): string | undefined {
  try {
    const config = decodeConfig(JSON.parse(text));
    return config["host-gateway-ip"] ?? config["host-gateway-ips"][0];
  } catch {
    return undefined;
  }
}

/** Engine 20.10 shows no gateway for a subnet that it chose itself. It is the subnet's first address. */
export function bridgeGateway(network: unknown): string | undefined {
  const { Gateway = "", Subnet } = decodeNetwork(network).IPAM.Config[0] ?? {};
  if (Gateway !== "") return Gateway;
  return Subnet === undefined ? undefined : formatAddress(parseCidr(Subnet).base + 1);
}
