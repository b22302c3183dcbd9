/** `weft doctor` on hosts that differ from this one: in their nftables, their rights, or their config file. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Finding } from "../../src/commands/doctor/finding.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { run, runOk } from "../../src/lab/process.ts";
import { withOldestNftables } from "../support/oldest-tools.ts";
import { whyNot } from "./datapath/lab.ts";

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

  /** An nft that gets its transactions through this script of sed. */
  async function withEditedRules(script: string): Promise<readonly string[]> {
    const nft = (await runOk(["sh", "-c", "command -v nft"])).trim();
    const wrapper = `#!/bin/sh\n[ "$1" = -f ] || exec ${nft} "$@"\nsed '${script}' | ${nft} "$@"\n`;
    writeFileSync(join(work, "nft"), wrapper, { mode: 0o755 });
    return ["env", `PATH=${work}:${process.env["PATH"]}`];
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
    ["refuses a map", "s/ classid / unknown /", /refused "add map inet weft /],
    ["refuses a rule that forwards", "s/ dnat ip addr/ unknown/", /refuses a rule .* dnat ip addr/],
    ["refuses a rule of containers", "s/ numgen / unknown /", /refused "add rule inet weft_vip /],
    ["changes an element", "s/80 . 9338:0 :/80 . 9338:1 :/", /lists other rules than it got/],
  ] as const;
  for (const [fault, script, cause] of FAULTS) {
    it(`fails if nftables ${fault}`, async () => {
      const found = await findings(await withEditedRules(script));
      assert.match(/^fail kernel.*/m.exec(found)?.[0] ?? found, cause);
      assert.doesNotMatch(found, /^ok kernel/m);
    });
  }

  it("warns once on a kernel without timeouts for single connections", async () => {
    const found = await findings(await withEditedRules("/weft led_tcp/s/l3proto/unknown/"));
    assert.match(found, /^ok kernel/m);
    assert.equal(found.match(/^warn rules.*timeouts/gm)?.length, 1, found);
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
