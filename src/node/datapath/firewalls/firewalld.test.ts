import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { SystemError } from "../../../base/errors.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { readFirewalld, trustLinks, untrustLinks } from "./firewalld.ts";

/** nftables with this table. Its rules in this chain match these links. */
function nftWith(table: string, chain: string, links: readonly string[]): Nft {
  const rules = links.map((right) => ({
    rule: {
      chain,
      expr: [
        { match: { op: "==", left: { meta: { key: "iifname" } }, right } },
        { jump: { target: "filter_FWD_trusted" } },
      ],
    },
  }));
  return {
    run: async () => {},
    list: async (what) => (what === `table inet ${table}` ? { nftables: rules } : undefined),
  };
}

/** firewall-cmd with these links in the zone. Records its arguments. */
function firewallCmd(has: readonly string[] = [], status = 0) {
  const calls: string[] = [];
  const run: RunTool = async (_, args) => {
    const isAsked = args.includes("--list-interfaces");
    if (!isAsked) calls.push(args.join(" "));
    return { status, stdout: isAsked ? `${has.join(" ")}\n` : "", stderr: "Error: INVALID_ZONE" };
  };
  return { run, calls };
}

describe("firewalld", () => {
  for (const [version, chain] of [
    ["1.0", "filter_FORWARD_IN_ZONES"],
    ["1.3", "filter_FORWARD_ZONES"],
    ["2.3", "filter_FORWARD_POLICIES"],
  ] as const) {
    it(`${version} shows which links are in a zone`, async () => {
      const none = await readFirewalld(nftWith("firewalld", chain, ["eth0"]));
      assert.deepEqual(none?.untrusted, ["weft0", "wv+", "wb+"]);
      const all = await readFirewalld(nftWith("firewalld", chain, ["weft0", "wv*", "wb*"]));
      assert.deepEqual(all?.untrusted, []);
    });
  }

  it("is absent without its table", async () => {
    assert.equal(await readFirewalld(nftWith("other", "forward", [])), undefined);
  });

  it("gets the links in its running and its permanent configuration", async () => {
    const { run, calls } = firewallCmd();
    await trustLinks(run, ["weft0", "wv+"]);
    assert.deepEqual(calls, [
      "--permanent --zone=trusted --add-interface=weft0 --add-interface=wv+",
      "--zone=trusted --add-interface=weft0 --add-interface=wv+",
    ]);
  });

  it("is not called if it has all links", async () => {
    const { run, calls } = firewallCmd();
    await trustLinks(run, []);
    assert.deepEqual(calls, []);
  });

  it("removes only links that are in the zone", async () => {
    const { run, calls } = firewallCmd(["eth0", "weft0", "wv+"]);
    await untrustLinks(run);
    assert.deepEqual(calls, [
      "--zone=trusted --remove-interface=weft0 --remove-interface=wv+",
      "--permanent --zone=trusted --remove-interface=weft0 --remove-interface=wv+",
    ]);
  });

  it("has its own message in the error", async () => {
    const { run, calls } = firewallCmd([], 112);
    await assert.rejects(trustLinks(run, ["weft0"]), (error: Error) => {
      assert(error instanceof SystemError);
      assert.match(error.message, /INVALID_ZONE/);
      return true;
    });
    assert.equal(calls.length, 1, "only the running configuration is checked, so it comes last");
  });
});
