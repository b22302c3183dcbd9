/** The user's rules in iptables decide before Weft's, whichever come first. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import {
  CLIENT,
  type Host,
  inNamespace,
  LAN,
  Lab,
  lan6,
  type Place,
  whyNot,
} from "./datapath/lab.ts";
import { Mesh } from "./datapath/mesh.ts";

const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
] as const;
/** Mesh ports with a task here and on another node, and a host-mode port. */
const [LOCAL, REMOTE, HOST_MODE] = [8080, 8081, 8082];
const BANNED = `${LAN}.66`;
/** The banned client waits this long for an answer, after the other client has got its own. */
const SILENT_MS = 250;

const PROGRAMS = ["iptables-nft", "ip6tables-nft", "iptables-legacy"];
const ENGINE = [":DOCKER-FORWARD -", "-A FORWARD -j DOCKER-USER", "-A FORWARD -j DOCKER-FORWARD"];
const LINKS = ["-i wb+ -o wb+", "-i weft0", "-i wv+", "-o weft0", "-o wv+"];
/** What version 0.2.0 inserts. */
const OF_0_2_0 = [
  ...LINKS.map((links) => `-I DOCKER-USER ${links} -j ACCEPT`),
  ...["weft0", "wv+"].map((link) => `-I DOCKER-USER 3 -i ${link} -o docker0 -j RETURN`),
  ...LINKS.map((links) => `-I FORWARD ${links} -j DOCKER-USER`),
];

describe("the user's firewall", { skip: whyNot() }, () => {
  let lab: Lab;
  let host: Host;
  let client: Place;
  let banned: Place;
  /** By program: the rules without Weft's, and with those of both versions. */
  const [originals, saved] = [new Map<string, string>(), new Map<string, string>()];

  before(async () => {
    lab = await Lab.make();
    host = lab.host("h1");
    const mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    mesh.publish(LOCAL, ["a1"]);
    mesh.publish(REMOTE, ["b2"]);
    mesh.publishOnHost("h1", HOST_MODE, "a1");
    [client, banned] = [await lab.client("client", CLIENT), await lab.client("banned", BANNED)];
    await mesh.apply();
    await host.run("nft", "delete", "table", "ip", "filter");
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const program of PROGRAMS) {
    const at = (address: string) => (program.startsWith("ip6") ? lan6(address) : address);
    const ban = `-s ${at(BANNED)} -j DROP`;
    const restore = (lines: readonly string[], ...flags: string[]) =>
      inNamespace(
        host.namespace,
        [`${program}-restore`, ...flags],
        ["*filter", ...lines, "COMMIT", ""].join("\n"),
      );
    const load = (...lines: string[]) => restore([":FORWARD DROP", ":DOCKER-USER -", ...lines]);
    const change = (...lines: string[]) => restore(lines, "--noflush");
    const listed = () => host.run(program, "-S");

    const served = (place: Place, deadlineMs: number) =>
      Promise.all(
        [LOCAL, REMOTE, HOST_MODE].map(async (port) => {
          const address = at(host.address);
          return /^[ab]\d /.test(await place.ask({ protocol: "tcp", address, port, deadlineMs }));
        }),
      );
    const assertBanHolds = async () => {
      assert.deepEqual(await served(client, 20_000), [true, true, true], await listed());
      assert.deepEqual(await served(banned, SILENT_MS), [false, false, false], await listed());
    };
    const assertRepaired = async () => {
      await host.audit();
      const repaired = await listed();
      await assertBanHolds();
      assert.deepEqual(await host.audit(), []);
      assert.equal(await listed(), repaired);
    };

    describe(`with ${program}`, () => {
      after(() => restore([":FORWARD ACCEPT"]));

      it("holds if it was loaded first, and ends with a rule that rejects the rest", async () => {
        await load(...ENGINE, "-A FORWARD -j REJECT", `-A DOCKER-USER ${ban}`);
        await assertRepaired();
      });

      it("holds from the moment that DOCKER-USER is loaded again, as by ufw", async () => {
        await change(":DOCKER-USER -", `-A DOCKER-USER ${ban}`, "-A DOCKER-USER -j RETURN");
        await assertBanHolds();
        await assertRepaired();
      });

      it("holds while the Engine moves its jump, and after a flush of FORWARD", async () => {
        await change("-D FORWARD -j DOCKER-USER");
        await assertBanHolds();
        await change("-F FORWARD");
        await assertRepaired();
      });

      it("holds in FORWARD before the Engine's rules, and without them", async () => {
        await load(`-A FORWARD ${ban}`, ...ENGINE);
        await assertRepaired();
        if (!program.startsWith("ip6")) return;
        const old = LINKS.map((links) => `-I FORWARD ${links} -j ACCEPT`);
        await restore([":FORWARD DROP", `-A FORWARD ${ban}`, ...old]);
        await assertRepaired();
      });

      for (const chain of program.endsWith("-nft") ? ["DOCKER-USER", "FORWARD"] : []) {
        it(`holds in ${chain} if nft wrote it, and iptables cannot list it`, async () => {
          const family = program.startsWith("ip6") ? "ip6" : "ip";
          const nft = (...words: string[]) => host.run("nft", words.join(" "));
          await load(...ENGINE, "-A FORWARD -j REJECT");
          await nft(
            `insert rule ${family} filter ${chain} ${family} saddr ${at(BANNED)}`,
            "ct state new counter drop",
          );
          await assert.rejects(listed(), /incompatible/);
          await change(...OF_0_2_0);
          await host.audit();
          const repaired = await nft(`list table ${family} filter`);
          assert.deepEqual(await host.audit(), []);
          assert.equal(await nft(`list table ${family} filter`), repaired);
          assert.deepEqual(await served(client, 20_000), [true, true, true], repaired);
          assert.deepEqual(await served(banned, SILENT_MS), [false, false, false], repaired);
        });
      }

      it("holds when a firewall restores the saved rules of 0.2.0", async () => {
        await load(...ENGINE, `-A DOCKER-USER ${ban}`, "-A DOCKER-USER -j RETURN");
        originals.set(program, await listed());
        await change(...OF_0_2_0);
        assert.deepEqual(await served(banned, 20_000), [true, true, true]);
        await assertRepaired();
        // The reset finds the saved rules beside the present ones.
        await change(...OF_0_2_0);
        assert.deepEqual(await served(client, 20_000), [true, true, true]);
        saved.set(program, await host.run(`${program}-save`, "-t", "filter"));
      });
    });
  }

  it("is as before after a reset", async () => {
    for (const [program, rules] of saved) {
      await inNamespace(host.namespace, [`${program}-restore`], rules);
    }
    await host.reset();
    for (const program of PROGRAMS) {
      assert.equal(await host.run(program, "-S"), originals.get(program));
    }
  });
});
