import assert from "node:assert/strict";
import { test } from "node:test";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const subnet = (config: object) => ({ IPAM: { Config: [config] } });

async function warningOf(request: object): Promise<string> {
  return textOf(
    (await api.post("/networks/create", { Name: "lan", Driver: "overlay", ...request }))["Warning"],
  );
}

for (const [request, warning] of [
  [subnet({ Subnet: "10.9.0.5/24" }), /^the host bits of subnet 10.9.0.5\/24/],
  [{ EnableIPv6: true, ...subnet({ Subnet: "fd00:1::5/64" }) }, /^the host bits/],
  [{ EnableIPv6: true, ...subnet({ Subnet: "fd00:1::/64", IPRange: "fd00:1::/80" }) }, /^range /],
  [subnet({ Subnet: "fd00:1::/64" }), /without --ipv6$/],
  [subnet({ Gateway: "10.9.0.1" }), /without their subnet$/],
  [{ Options: { encrypt: "" } }, /in an overlay network: encrypt$/],
  [{ Driver: "macvlan", Scope: "swarm", ...subnet({ Subnet: "10.9.0.0/24" }) }, /--config-from$/],
  [
    { Options: { encrypted: "" }, ...subnet({ Subnet: "10.9.0.0/24", IPRange: "10.9.0.0/25" }) },
    /^$/,
  ],
  [{ EnableIPv6: true, ...subnet({ Subnet: "FD00:1:0::/64" }) }, /^$/],
  [subnet({ Subnet: "0.0.0.0/22" }), /^$/],
] as const) {
  test(`the warning for ${JSON.stringify(request)}`, async () => {
    assert.match(await warningOf(request), warning);
  });
}

test("a plugin's network gets a warning if its scope is global", async () => {
  api.engine.answers.set("POST /networks/create", [201, '{"Id":"a1","Warning":""}']);
  api.engine.answers.set("GET /networks/lan", [200, '{"Scope":"global"}']);
  assert.match(await warningOf({ Driver: "weave" }), /services cannot use it/);
  api.engine.answers.set("GET /networks/lan", [200, '{"Scope":"local"}']);
  assert.equal(await warningOf({ Driver: "weave" }), "");
});
