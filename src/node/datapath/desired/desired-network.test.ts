import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { desired } from "./desired.ts";

const WITH_TASK = makeView({ localLinks: [{ address: "10.255.0.9", link: "wv0aff0009" }] });

describe("the desired network state", () => {
  for (const [filtersPaths, expected] of [
    [false, "0"],
    [true, "2"],
  ] as const) {
    it(`has the tunnel filter paths by ${expected} where the host ${filtersPaths ? "does" : "does not"}`, () => {
      const facts = { ...makeFacts(WITH_TASK), filtersPaths };
      const { sysctls } = desired(WITH_TASK, facts).network;
      assert.equal(sysctls.get("net/ipv4/conf/weft0/rp_filter"), expected);
      assert.equal(sysctls.get("net/ipv4/conf/weft0/src_valid_mark"), filtersPaths ? "1" : "0");
      assert.equal(sysctls.get("net/ipv4/conf/weft0/accept_local"), "1");
      assert.equal(sysctls.get("net/ipv4/conf/wv0aff0009/rp_filter"), "2");
      assert.equal(sysctls.get("net/ipv4/conf/wv0aff0009/accept_local"), undefined);
    });
  }

  it("uses the tunnel addresses of this host and of each peer", () => {
    const [second, third] = WITH_TASK.peers;
    assert.ok(second && third);
    const view = {
      ...WITH_TASK,
      self: { ...WITH_TASK.self, tunnelAddress: "10.1.0.1" },
      peers: [{ ...second, tunnelAddress: "10.1.0.2" }, third],
    };
    const { network, ruleset } = desired(view, makeFacts(view));
    assert.equal(network.links.get("weft0")?.local, "10.1.0.1");
    assert.deepEqual([...network.fdb.values()], ["10.1.0.2", third.underlayAddress]);
    const peers = ruleset.get("inet weft")?.sets.get("peers")?.elements;
    assert.deepEqual([...(peers?.keys() ?? [])], ["10.1.0.2", third.underlayAddress]);
  });

  it("forgets closed associations early on a host that answers an SCTP port", () => {
    const setting = "net/netfilter/nf_conntrack_sctp_timeout_closed";
    const timeoutOf = (protocol: "tcp" | "sctp", knowsSCTP = true) => {
      const ports = [{ protocol, publishedPort: 3868, targetPort: 3868 }];
      const view = makeView({ services: [makeService(3868, { ports })] });
      return desired(view, { ...makeFacts(view), knowsSCTP }).network.sysctls.get(setting);
    };
    assert.equal(timeoutOf("tcp"), undefined);
    assert.equal(timeoutOf("sctp"), "1");
    assert.equal(timeoutOf("sctp", false), undefined, "the kernel has no such setting");
  });

  it("has a routing rule only on a host with tasks", () => {
    const rulesOf = (view: typeof WITH_TASK) => desired(view, makeFacts(view)).network.rules.size;
    assert.equal(rulesOf(makeView()), 0);
    assert.notEqual(rulesOf(WITH_TASK), 0);
  });
});
