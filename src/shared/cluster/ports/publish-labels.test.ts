import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseNetworks, parseNetworksAndInterfaces } from "../labels/address-values.ts";
import { checkLabels } from "../testing/label-checks.ts";
import { publishAccess } from "./publish-labels.ts";

describe("labels for access to a port", () => {
  it("apply to one port, or to all ports without a label of their own", () => {
    const labels = {
      "weft.publish.allow": "10.0.0.0/8",
      "weft.publish.allow.8080": "192.168.99.0/24, 10.1.2.3",
      "weft.publish.address.8080": "192.168.99.100",
      other: "x",
    };
    checkLabels(labels);
    assert.deepEqual(publishAccess(labels, 8080), {
      allowedSources: ["192.168.99.0/24", "10.1.2.3"],
      boundTo: ["192.168.99.100"],
    });
    assert.deepEqual(publishAccess(labels, 53), { allowedSources: ["10.0.0.0/8"] });
    assert.deepEqual(publishAccess({}, 53), {});
  });

  it("omit networks within others, and host bits", () => {
    const labels = {
      "weft.publish.allow": "10.1.2.3,10.0.0.7/8,10.9.0.0/16,10.0.0.0/8,1.1.1.1/32",
    };
    assert.deepEqual(publishAccess(labels, 1), { allowedSources: ["10.0.0.0/8", "1.1.1.1"] });
  });

  it("have networks of both families, as the kernel's tools write them", () => {
    const labels = { "weft.publish.allow": "FD00:1:0::7/64,fd00:1::9,10.0.0.0/8,fd00:2::9,::1" };
    const allowedSources = ["10.0.0.0/8", "fd00:1::/64", "fd00:2::9", "::1"];
    assert.deepEqual(publishAccess(labels, 1), { allowedSources });
  });

  it("have the syntax of a node's default", () => {
    assert.deepEqual(parseNetworks("10.0.0.1,10.0.0.0/8"), ["10.0.0.0/8"]);
    assert.throws(() => parseNetworks("eth0"), { message: /^"eth0" is neither/ });
  });

  it("can name interfaces after networks", () => {
    const labels = { "weft.publish.address": "eth0.100, br-1f, 10.0.0.7/8,eth0.100, fd00::7" };
    checkLabels(labels);
    const boundTo = ["10.0.0.0/8", "fd00::7", "eth0.100", "br-1f"];
    assert.deepEqual(publishAccess(labels, 80), { boundTo });
    assert.deepEqual(parseNetworksAndInterfaces(boundTo.join()), boundTo);
    assert.deepEqual(parseNetworksAndInterfaces("lo"), ["lo"]);
  });

  it("take Docker's wildcard addresses for all addresses of the host", () => {
    const boundTo = (value: string) => publishAccess({ "weft.publish.address": value }, 80).boundTo;
    assert.deepEqual(boundTo("0.0.0.0"), ["0.0.0.0/0"]);
    assert.deepEqual(boundTo("::, 10.0.0.1"), ["10.0.0.1", "::/0"]);
  });

  for (const [key, value, expected] of [
    ["weft.publish.alow", "10.0.0.0/8", /write weft\.publish\.allow$/],
    ["weft.publish.allow.0", "10.0.0.0/8", /write weft\.publish\.allow$/],
    ["weft.publish.allow.08080", "10.0.0.0/8", /write weft\.publish\.allow\.8080$/],
    ["weft.publish.allow.70000", "10.0.0.0/8", /unknown label/],
    ["weft.publish.allow", "", /is empty: .* remove it/],
    ["weft.publish.allow.80", "eth0", /"eth0" is neither an address nor a network/],
    ["weft.publish.address.80", "192.168.99", /"192\.168\.99" is neither .*, nor an interface/],
    ["weft.publish.address.80", "eth0,", /empty entry: remove the extra comma/],
    ["weft.publish.address.80", "eth0 eth1", /separate the entries .* with commas/],
    ["weft.publish.allow", "10.0.0.1;10.0.0.2", /with commas/],
    ["weft.publish.address.80", "eth0:1", /neither/],
    ["weft.publish.address.80", "an-interface-of-17", /neither/],
    ["weft.publish.allow", "fd00::/129", /neither/],
    ["weft.publish.allow", "fe80::1%eth0", /neither/],
    ["weft.publish.allow", "::ffff:10.0.0.1", /neither/],
    ["weft.publish.allow", "::10.0.0.1", /neither/],
    ["weft.publish.allow", Array.from({ length: 300 }, () => "1.1.1.1").join(), /more than 256/],
  ] as const) {
    it(`are refused when wrong: ${key}=${value.slice(0, 20)}`, () => {
      assert.throws(() => checkLabels({ [key]: value }), { message: expected });
    });
  }
});
