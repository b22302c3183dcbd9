import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Nft } from "../nft/nft.ts";
import { spawnedNft } from "../nft/open-nft.ts";
import type { RunTool } from "../run.ts";
import {
  lacksEngineRules,
  missingRules,
  readEngineFirewall,
  readInput6,
  removeAccepts,
  repairRules,
} from "./engine-firewall.ts";
import { ACCEPT_RULES, WAY_RULES } from "./engine-rules.ts";

/** A host with these chains in nft's listing. Records the input of iptables-restore. */
function hostWith(chains: Readonly<Record<string, unknown>>) {
  const restored: string[] = [];
  const run: RunTool = async (tool, _args, stdin = "") => {
    restored.push(`${tool}: ${stdin}`);
    return { status: 0, stdout: "", stderr: "" };
  };
  const list = async (what: string) =>
    what.startsWith("table ") ? tableOf(chains, what.replace("table", "chain")) : chains[what];
  const nft: Nft = { ...spawnedNft(run), list };
  return { host: { nft, run }, restored };
}

/** The listing of all chains with this prefix. Undefined for none. */
function tableOf(chains: Readonly<Record<string, unknown>>, prefix: string): unknown {
  const found = Object.entries(chains).filter(([name, one]) => name.startsWith(prefix) && one);
  const nftables = found.flatMap(([name, one]) => {
    const own = name.slice(prefix.length + 1);
    return (one as ReturnType<typeof chain>).nftables.map((object) =>
      "chain" in object
        ? { chain: { ...object.chain, name: own } }
        : "rule" in object
          ? { rule: { ...object.rule, chain: own } }
          : object,
    );
  });
  return found.length === 0 ? undefined : { nftables };
}

const match = (key: string, right: string) => ({
  match: { op: "==", left: { meta: { key } }, right },
});
const from = (address: string) => ({
  match: { op: "==", left: { payload: { protocol: "ip", field: "saddr" } }, right: address },
});
const COUNTER = { counter: { packets: 7, bytes: 420 } };
const ACCEPT = { accept: null };
/** The rules of `iptables-nft -I DOCKER-USER …` as nft 1.0.6 lists them. */
const OURS = [
  [match("oifname", "wv*"), COUNTER, ACCEPT],
  [match("oifname", "weft0"), COUNTER, ACCEPT],
  [match("iifname", "wv*"), COUNTER, ACCEPT],
  [match("iifname", "weft0"), COUNTER, ACCEPT],
  [match("iifname", "wb*"), match("oifname", "wb*"), COUNTER, ACCEPT],
];
const RETURN = [COUNTER, { return: null }];

function chain(rules: readonly unknown[], policy = "accept") {
  const listed = rules.map((expr) => ({ rule: { chain: "DOCKER-USER", expr } }));
  return { nftables: [{ metainfo: {} }, { chain: { name: "DOCKER-USER", policy } }, ...listed] };
}

const USER = "chain ip filter DOCKER-USER";
const FORWARD = "chain ip filter FORWARD";

describe("the Engine's firewall", () => {
  it("gets missing rules before its own RETURN", async () => {
    const { host, restored } = hostWith({ [USER]: chain([RETURN]) });
    const firewall = await readEngineFirewall(host);
    await repairRules(host.run, firewall);
    const inserts = ACCEPT_RULES.map((rule) => `-I DOCKER-USER ${rule}\n`).join("");
    assert.deepEqual(restored, [`iptables-nft-restore: *filter\n${inserts}COMMIT\n`]);
  });

  describe("decides for packets from the mesh's links to the Engine's bridges", () => {
    const RETURNS = ["weft0", "wv+"].map((link) => `-i ${link} -o docker0 -j RETURN`);
    const RETURNS_LISTED = ["weft0", "wv*"].map((link) => [
      match("iifname", link),
      match("oifname", "docker0"),
      ...RETURN,
    ]);
    const isolation = [match("oifname", "docker0"), COUNTER, { drop: null }];
    const ENGINES = { "20.10": "DOCKER-ISOLATION-STAGE-2", "28": "DOCKER-CT" };
    const hostOf = (engine: string, ...rules: unknown[]) =>
      hostWith({ [USER]: chain(rules), [`chain ip filter ${engine}`]: chain([isolation]) });
    const repaired = async (engine: string, ...rules: unknown[]) => {
      const { host, restored } = hostOf(engine, ...rules);
      await repairRules(host.run, await readEngineFirewall(host));
      const [lines = ""] = restored;
      return lines.split("\n").slice(1, -2);
    };
    const insertsAt = (at: number) => RETURNS.map((rule) => `-I DOCKER-USER ${at} ${rule}`);
    const deletes = RETURNS.map((rule) => `-D DOCKER-USER ${rule}`);

    for (const [version, name] of Object.entries(ENGINES)) {
      it(`with Engine ${version}`, async () => {
        assert.deepEqual(await repaired(name, ...OURS, RETURN), insertsAt(3));
        assert.deepEqual(await repaired(name, ...RETURNS_LISTED, ...OURS, RETURN), []);
        const between = [...OURS.slice(0, 2), ...RETURNS_LISTED, ...OURS.slice(2)];
        assert.deepEqual(await repaired(name, ...between, RETURN), []);
      });
    }

    it("when the rules stand in the wrong order", async () => {
      const lines = await repaired("DOCKER-CT", ...OURS, ...RETURNS_LISTED, RETURN);
      assert.deepEqual(lines, [...deletes, ...insertsAt(3)]);
    });

    it("after the user's own rules", async () => {
      const user = [from("10.1.1.1"), COUNTER, { drop: null }];
      assert.deepEqual(await repaired("DOCKER-CT", user, ...OURS, RETURN), insertsAt(4));
    });

    it("when a missing accept rule is inserted at the head", async () => {
      const without = (at: number) =>
        repaired("DOCKER-CT", ...RETURNS_LISTED, ...OURS.toSpliced(at, 1), RETURN);
      assert.deepEqual(await without(0), ["-I DOCKER-USER -o wv+ -j ACCEPT"]);
      const fromTasks = "-I DOCKER-USER -i wv+ -j ACCEPT";
      assert.deepEqual(await without(2), [...deletes, fromTasks, ...insertsAt(1)]);
    });

    it("until the bridge is gone", async () => {
      const { host, restored } = hostWith({ [USER]: chain([...RETURNS_LISTED, ...OURS, RETURN]) });
      await repairRules(host.run, await readEngineFirewall(host));
      assert.deepEqual(restored[0]?.split("\n").slice(1, -2), deletes);
    });
  });

  it("was flushed if only DOCKER-USER exists", async () => {
    const chains = { [USER]: chain([...OURS, RETURN]) };
    const lacks = (more: object) => lacksEngineRules(hostWith({ ...chains, ...more }).host.nft);
    assert.equal(await lacks({}), true);
    assert.equal(await lacks({ "chain ip nat DOCKER": chain([RETURN]) }), false);
    assert.equal(await lacks({ [USER]: undefined }), false, "an Engine that makes no rules");
  });

  it("does not change if it has all rules", async () => {
    const { host, restored } = hostWith({ [USER]: chain([...OURS, RETURN]) });
    const firewall = await readEngineFirewall(host);
    await repairRules(host.run, firewall);
    assert.deepEqual(restored, []);
  });

  it("lacks a rule if the present one accepts only some packets, or drops them", async () => {
    const narrow = [match("iifname", "weft0"), from("10.1.1.1"), COUNTER, ACCEPT];
    const extension = [
      match("iifname", "weft0"),
      { xt: { type: "match", name: "conntrack" } },
      ACCEPT,
    ];
    const drop = [match("iifname", "weft0"), COUNTER, { drop: null }];
    const others = OURS.filter(([first]) => first !== OURS[3]?.[0]);
    const { host } = hostWith({ [USER]: chain([narrow, extension, drop, ...others]) });
    assert.deepEqual(missingRules(await readEngineFirewall(host)), [
      "DOCKER-USER -i weft0 -j ACCEPT",
    ]);
  });

  it("loses Weft's rules at a reset, and keeps the user's", async () => {
    const user = [from("10.1.1.1"), COUNTER, { drop: null }];
    const { host, restored } = hostWith({ [USER]: chain([user, ...OURS]) });
    await removeAccepts(host.run, await readEngineFirewall(host));
    assert.equal(restored.length, 1);
    assert.doesNotMatch(restored[0] ?? "", /10\.1\.1\.1/);
    assert.equal(restored[0]?.match(/-D DOCKER-USER/g)?.length, ACCEPT_RULES.length);
  });

  it("gets own jumps to DOCKER-USER if FORWARD drops, because the Engine removes its jump for moments", async () => {
    const own = [COUNTER, { jump: { target: "DOCKER-USER" } }];
    const ways = OURS.map((rule) => [...rule.slice(0, -1), { jump: { target: "DOCKER-USER" } }]);
    const hostOf = (policy: string, ...rules: unknown[]) =>
      hostWith({ [USER]: chain([...OURS, RETURN]), [FORWARD]: chain(rules, policy) });
    const { host, restored } = hostOf("drop", own);
    const closed = await readEngineFirewall(host);
    await repairRules(host.run, closed);
    const inserts = WAY_RULES.map((rule) => `-I FORWARD ${rule}\n`).join("");
    assert.deepEqual(restored, [`iptables-nft-restore: *filter\n${inserts}COMMIT\n`]);
    const opened = hostOf("drop", ...ways);
    const firewall = await readEngineFirewall(opened.host);
    assert.deepEqual(missingRules(firewall), []);
    await removeAccepts(opened.host.run, firewall);
    assert.equal(opened.restored[0]?.match(/-D FORWARD/g)?.length, WAY_RULES.length);
    assert.deepEqual(missingRules(await readEngineFirewall(hostOf("accept").host)), []);
  });

  it("differs from a host that drops without an Engine", async () => {
    const drops = hostWith({ [FORWARD]: chain([], "drop") });
    const accepts = hostWith({ [FORWARD]: chain([], "accept") });
    assert.deepEqual(await readEngineFirewall(drops.host), { kind: "drops" });
    assert.deepEqual(await readEngineFirewall(accepts.host), { kind: "none" });
  });

  it("accepts relayed IPv6 clients by their mark if INPUT drops, and a reset removes only that rule", async () => {
    const INPUT6 = "chain ip6 filter INPUT";
    const marked = (bits: number) => [
      { match: { op: "==", left: { "&": [{ meta: { key: "mark" } }, bits] }, right: bits } },
      COUNTER,
      ACCEPT,
    ];
    const flag = 0x4000_0000;
    const rule = "INPUT -m mark --mark 0x40000000/0x40000000 -j ACCEPT";
    const closed = hostWith({ [INPUT6]: chain([marked(1)], "drop") });
    assert.deepEqual(missingRules(await readInput6(closed.host, flag)), [rule]);
    const opened = hostWith({ [INPUT6]: chain([marked(flag), marked(1)], "drop") });
    const firewall = await readInput6(opened.host, flag);
    assert.deepEqual(missingRules(firewall), []);
    await removeAccepts(opened.host.run, firewall);
    assert.deepEqual(opened.restored, [`ip6tables-nft-restore: *filter\n-D ${rule}\nCOMMIT\n`]);
    const open = hostWith({ [INPUT6]: chain([marked(1)], "accept") });
    assert.deepEqual(await readInput6(open.host, flag), { kind: "none" });
  });

  it("may drop IPv6 without a chain of the Engine's: the rules are in FORWARD then, and a reset removes them", async () => {
    const FORWARD6 = "chain ip6 filter FORWARD";
    const dropping = hostWith({ [FORWARD6]: chain([], "drop") });
    const firewall = await readEngineFirewall(dropping.host, "ip6tables");
    await repairRules(dropping.host.run, firewall);
    const inserts = ACCEPT_RULES.map((rule) => `-I FORWARD ${rule}\n`).join("");
    assert.deepEqual(dropping.restored, [`ip6tables-nft-restore: *filter\n${inserts}COMMIT\n`]);
    const opened = hostWith({ [FORWARD6]: chain(OURS, "accept") });
    const left = await readEngineFirewall(opened.host, "ip6tables");
    assert.deepEqual(missingRules(left), []);
    await removeAccepts(opened.host.run, left);
    assert.equal(opened.restored[0]?.match(/-D FORWARD/g)?.length, ACCEPT_RULES.length);
    const open = hostWith({ [FORWARD6]: chain([], "accept") });
    assert.deepEqual(await readEngineFirewall(open.host, "ip6tables"), { kind: "none" });
    const engine = hostWith({
      [FORWARD6]: chain(OURS, "drop"),
      "chain ip6 filter DOCKER-USER": chain([RETURN]),
    });
    const minded = await readEngineFirewall(engine.host, "ip6tables");
    assert.deepEqual(missingRules(minded), [
      ...ACCEPT_RULES.map((rule) => `DOCKER-USER ${rule}`),
      ...WAY_RULES.map((rule) => `FORWARD ${rule}`),
    ]);
  });

  it("is absent without such a chain", async () => {
    assert.deepEqual(await readEngineFirewall(hostWith({}).host), { kind: "none" });
  });
});
