import assert from "node:assert/strict";
import { it } from "node:test";
import { bridgeGateway, configuredGateway } from "./host-gateway.ts";

it("the host's address for containers is the default bridge's, also where the Engine does not show it", () => {
  const network = (config: Readonly<Record<string, string>>) => ({ IPAM: { Config: [config] } });
  assert.equal(bridgeGateway(network({ Subnet: "172.17.0.0/16" })), "172.17.0.1");
  const shown = network({ Subnet: "172.17.0.0/16", Gateway: "172.17.0.9" });
  assert.equal(bridgeGateway(shown), "172.17.0.9");
  assert.equal(bridgeGateway({}), undefined);
});

it("an address in the Engine's configuration is used instead", () => {
  assert.equal(configuredGateway('{"host-gateway-ip": "192.0.2.1"}'), "192.0.2.1");
  assert.equal(configuredGateway('{"host-gateway-ips": ["192.0.2.1", "fd00::1"]}'), "192.0.2.1");
  assert.equal(configuredGateway("{}"), undefined);
  assert.equal(configuredGateway("no JSON"), undefined);
});
