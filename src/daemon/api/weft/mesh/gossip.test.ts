/** The gossip over the API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ask } from "../../testing/fake-engine-api.ts";
import { NODE_ID } from "../../testing/fake-manager.ts";
import { testApi } from "../../testing/test-api.ts";
import type { GossipAnswer } from "./gossip.ts";

const api = testApi();

describe("the gossip", () => {
  it("is shown as this node sees it, on any member", async () => {
    for (const part of ["manager", "worker"] as const) {
      api.backend.part = part;
      const { status, text } = await ask(api.host, "/weft/gossip");
      assert.equal(status, 200);
      const { Keys, Counters, Members, Ailments } = JSON.parse(text) as GossipAnswer;
      assert.deepEqual(Keys, ["0a1b2c3d"]);
      assert.equal(Counters.Unsealed, 1);
      assert.deepEqual(Ailments, [{ Kind: "udp", Addr: "192.168.99.101" }]);
      assert.deepEqual(Members[0], {
        ID: NODE_ID,
        Hostname: "n1",
        Addr: "192.168.99.100:7946",
        State: "alive",
      });
      assert.deepEqual(Members[1], {
        ID: "n2n2n2n2n2n2n2n2n2n2n2n2n",
        Hostname: "n2",
        Addr: "192.168.99.101:7946",
        State: "suspect",
        Lag: 2,
        Agrees: false,
        AnsweredMsAgo: 1_200,
      });
    }
    api.backend.part = "outside";
    assert.equal((await ask(api.host, "/weft/gossip")).status, 503);
  });

  it("gets a new key on a manager's request", async () => {
    assert.equal((await ask(api.host, "/weft/gossip/rotate-key", { method: "POST" })).status, 200);
    assert.deepEqual(api.backend.calls, ["rotate gossip key"]);
    api.backend.part = "worker";
    assert.equal((await ask(api.host, "/weft/gossip/rotate-key", { method: "POST" })).status, 503);
  });
});
