/** The datapath repairs the usual kinds of damage by itself, and connections continue. `slow/` has the rare kinds. */
import { after, afterEach, before, describe, it } from "node:test";
import { B2, type HealingMesh, healingMesh, ownDamage } from "./datapath/healing.ts";
import { Lab, whyNot } from "./datapath/lab.ts";

const DAMAGES: readonly (readonly [what: string, ...commands: string[]])[] = [
  ["everybody's rules", "nft flush ruleset"],
  ["one element", "nft delete element inet weft peers { 192.168.99.101 }"],
  ["a route", `ip route del ${B2}`],
  ["forwarding", "sysctl -qw net.ipv4.ip_forward=0"],
  ["everything at once", "nft flush ruleset", "ip link del weft0", "ip rule del priority 999"],
];

describe("a damaged mesh", { skip: whyNot() }, () => {
  let lab: Lab;
  let healing: HealingMesh;
  ownDamage(afterEach, () => healing);

  before(async () => {
    lab = await Lab.make();
    healing = await healingMesh(lab);
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const [what, ...commands] of DAMAGES)
    it(`repairs the loss of ${what}`, () => healing.survives(commands));
});
