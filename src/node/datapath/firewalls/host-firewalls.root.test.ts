/** `HostFirewalls` reads the names of the kernel's legacy tables, which only root may do. */
import assert from "node:assert/strict";
import { it } from "node:test";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { readEngineRules } from "./engine-firewall.ts";
import { HostFirewalls } from "./host-firewalls.ts";

/** A host with one table of IPv6, which loses each change. */
function hostWith(listing: string) {
  const table = { handle: 1, packets: 0 };
  const runs: string[] = [];
  const list = async (what: string) =>
    what === "table ip6 filter" ? { ...table, packets: 0, counter: table.packets } : undefined;
  const firewalls = new HostFirewalls({
    nft: { list } as unknown as Nft,
    run: async (tool) => {
      runs.push(tool);
      return { status: 0, stdout: tool === "ip6tables-nft" ? listing : "", stderr: "" };
    },
    relayedFlag: 1,
  });
  return { firewalls, table, listings: () => runs.filter((tool) => tool.endsWith("-nft")).length };
}

it("a missing rule is damage only if it was added before", async () => {
  const { firewalls } = hostWith("-P INPUT DROP\n");
  const repairs = async () => {
    firewalls.update(await firewalls.read());
    return (await firewalls.repair()).map(({ text }) => text);
  };
  assert.deepEqual(await repairs(), []);
  assert.deepEqual(await repairs(), ["INPUT of IPv6 lacked -m mark --mark 0x1/0x1 -j ACCEPT"]);
});

it("iptables runs again when its rules have changed, but not for their counters", async () => {
  const { firewalls, table, listings } = hostWith("");
  await firewalls.read();
  table.packets += 1;
  await firewalls.read();
  assert.equal(listings(), 1);
  table.handle += 1;
  await firewalls.read();
  assert.equal(listings(), 2);
});

it("the Engine's rules were flushed if only DOCKER-USER exists", async () => {
  const rulesWith = (...chains: string[]) => {
    const list = async (what: string) => (chains.includes(what) ? {} : undefined);
    return readEngineRules({ list } as unknown as Nft);
  };
  assert.equal(await rulesWith("chain ip filter DOCKER-USER"), "flushed");
  assert.equal(await rulesWith("chain ip filter DOCKER-USER", "chain ip nat DOCKER"), "present");
  assert.equal(await rulesWith(), "none", "an Engine that makes no rules");
});
