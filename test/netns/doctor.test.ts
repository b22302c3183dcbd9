/** `weft doctor` on hosts that differ from this one: in their nftables, their rights, or their config file. */
import assert from "node:assert/strict";
import { globSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { messageOf } from "../../src/base/errors.ts";
import type { Finding } from "../../src/commands/doctor/finding.ts";
import { NftError } from "../../src/kernel/nft/nft.ts";
import { nftIn } from "../../src/kernel/nft/open-nft.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { run, runOk } from "../../src/lab/process.ts";
import { tryMesh } from "../../src/node/datapath/trial/trial.ts";
import { withOldestNftables } from "../support/oldest-tools.ts";
import { whyNot } from "./datapath/lab.ts";
import { emptyNamespace } from "./kernel/empty-namespace.ts";

describe("weft doctor", { skip: whyNot() }, () => {
  const work = mkdtempSync(join(tmpdir(), "weft-doctor-"));
  after(() => rmSync(work, { recursive: true }));

  /** The findings on a host without Engine and daemon. `before`: a command that changes the host, and runs the rest. */
  async function findings(before: readonly string[], ...flags: string[]): Promise<string> {
    const sockets = [
      "--host",
      `unix://${work}/weft.sock`,
      "--docker-host",
      `unix://${work}/e.sock`,
    ];
    const doctor = [join(REPOSITORY, "bin/weft"), "doctor", "--format", "json", ...sockets];
    const host = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];
    const { stdout, stderr } = await run([...before, ...host, ...doctor, ...flags]);
    assert.notEqual(stdout, "", stderr);
    const all = JSON.parse(stdout) as readonly Finding[];
    return all.map(({ level, about, found }) => `${level} ${about}: ${found}`).join("\n");
  }

  /** The doctor's trial of the mesh, with an nftables that gets each line of its transactions with this replacement. */
  async function tryEdited(pattern: RegExp, replacement: string) {
    using host = await emptyNamespace();
    const nft = nftIn(host.path);
    const run = (transaction: string) =>
      nft.run(transaction.replaceAll(pattern, replacement)).catch((error: NftError) => {
        throw new NftError(transaction, error.stderr);
      });
    return await tryMesh(host.path, true, { ...nft, run });
  }

  it("accepts nftables 0.9.8", async () => {
    const found = await findings(await withOldestNftables());
    assert.match(found, /^ok kernel/m);
    assert.doesNotMatch(found, /^warn rules/m);
  });

  it("accepts a user namespace, as in an unprivileged container", async () => {
    assert.match(await findings(["unshare", "--user", "--map-root-user"]), /^ok kernel/m);
  });

  const FAULTS = [
    ["refuses a map", / classid /g, " unknown ", /refused "add map inet weft /],
    [
      "refuses a rule that forwards",
      / dnat ip addr/g,
      " unknown",
      /refuses a rule .* dnat ip addr/,
    ],
    ["refuses a rule of containers", / numgen /g, " unknown ", /refused "add rule inet weft_vip /],
    ["changes an element", /80 \. 9338:0 :/g, "80 . 9338:1 :", /lists other rules than it got/],
  ] as const;
  for (const [fault, pattern, replacement, cause] of FAULTS) {
    it(`finds that nftables ${fault}`, async () => {
      const found = await tryEdited(pattern, replacement).then(
        ({ problems }) => problems[0],
        messageOf,
      );
      assert.match(found ?? "", cause);
    });
  }

  it("has one warning on a kernel without timeouts for single connections", async () => {
    const { problems, minorEffects } = await tryEdited(
      /(ct timeout inet weft .*)l3proto/g,
      "$1unknown",
    );
    assert.deepEqual(problems, []);
    assert.equal(minorEffects.filter((effect) => effect.includes("timeouts")).length, 1);
  });

  it("fails without libnftables, and the daemon does not start", async () => {
    const [library] = globSync("/usr/lib/*/libnftables.so.1");
    const hide = `mount --bind /dev/null ${library} && mount -t tmpfs tmpfs /run && exec "$@"`;
    const without = ["unshare", "--mount", "--net", "sh", "-c", hide, "sh"];
    const fix = /cannot load libnftables\.so\.1 .* Install the package libnftables1/;
    assert.match(/^fail kernel.*/m.exec(await findings(without))?.[0] ?? "", fix);
    const daemon = [join(REPOSITORY, "bin/weft"), "daemon", "--data-dir", join(work, "data")];
    const { code, stderr } = await run([...without, ...daemon]);
    assert.match(stderr, fix);
    assert.equal(code, 1);
  });

  it("fails for a config file with which the daemon does not start", async () => {
    const file = join(work, "config.json");
    writeFileSync(file, '{"metrics-addr": "9480"}');
    assert.match(await findings([], "--config", file), /^fail config: .*"9480" for metrics/m);
  });

  it("names addresses and directories of the config file that this host cannot use", async () => {
    const file = join(work, "config.json");
    const config = {
      "metrics-addr": "192.0.2.7:9480",
      "dns-listen": ["0.0.0.0:53", "192.0.2.8:53"],
      "data-dir": join(file, "weft"),
    };
    writeFileSync(file, JSON.stringify(config));
    const found = await findings([], "--config", file);
    assert.deepEqual(found.match(/^\w+ config: \S+ \S+ \S+/gm), [
      "fail config: metrics-addr names 192.0.2.7,",
      "warn config: dns-listen names 192.0.2.8,",
      `fail config: data-dir ${file}/weft is`,
    ]);
  });

  it("blames a missing tool, and not the kernel", async () => {
    const nsenter = (await runOk(["sh", "-c", "command -v nsenter"])).trim();
    const hide = `mount --bind /etc/passwd ${nsenter} && exec "$@"`;
    const found = await findings(["unshare", "--mount", "sh", "-c", hide, "sh"]);
    assert.match(found, /^fail tools: not found: nsenter$/m);
    assert.doesNotMatch(found, /^\w+ (kernel|firewall)/m);
  });
});
