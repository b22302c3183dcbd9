/** `weft volume move` between a plain Engine and one with `userns-remap`. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Guide } from "../../support/manual/guide.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { allRowsKept, writtenDatabase } from "../../support/written-database.ts";

const WAIT = { timeoutMs: 240_000 };
const MOVE = [join(REPOSITORY, "bin/weft"), "volume", "move"];
const MAPPED_ROOT = 300_000;
const FILES = `
mkdir shared; echo secret >shared/key; ln shared/key hard; ln -s /etc/missing soft; mkfifo pipe
echo text >"$(printf 'a b\\n\\377')"; echo code >program; truncate -s 64M sparse; head -c 2M /dev/urandom >random
chown -h 33:44 . shared shared/key soft; chmod 2770 shared; chmod 400 shared/key; chmod 4755 program
setfattr -n user.origin -v shop shared/key; setfacl -m u:55:r random; setcap cap_net_raw+ep program`;
const LISTING = `find . -printf '%p %y %m %U:%G %n %Ts %l\\n' | sort; md5sum hard random program
getfattr -d hard; getfacl -cn random; getcap program; [ $(du -k sparse | cut -f1) -lt 1024 ]`;
/** The server gets its stop signal only while /hold does not exist. */
const HOLDING = `/start & trap 'while [ -e /hold ]; do sleep 0.2; done; kill -INT $!; wait' INT; wait`;

describe("weft volume move", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let n1: Host;
  let n2: Host;

  async function move(status: number, ...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await n1.exec([...MOVE, ...args], WAIT);
    assert.equal(code, status, stdout + stderr);
    return stdout + stderr;
  }

  async function withoutLeftovers(): Promise<void> {
    const lists = () =>
      Promise.all([
        ...["service", "secret", "network"].map((kind) => swarm.docker(kind, "ls")),
        ...swarm.hosts.map((host) => host.engineOk(["ps", "-a"])),
      ]);
    await until(async () => !(await lists()).join().includes("weft-move-"), {
      what: "the temporary objects to end",
      ...WAIT,
    });
  }

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, clients: 1, engine: false, engines: "mixed" }));
    [n1, n2] = [swarm.host(1), swarm.host(2)];
    for (const file of ["/etc/subuid", "/etc/subgid"])
      writeFileSync(n2.path(file), `nobody:${MAPPED_ROOT}:65536\nnogroup:${MAPPED_ROOT}:65536\n`);
    n2.configureEngine({ "userns-remap": "nobody:nogroup" });
    await Promise.all(
      swarm.hosts.map(async (host) => {
        await host.startEngine();
        await host.loadImages(["postgres"]);
        await host.startDaemon();
      }),
    );
    await swarm.form();
    await n1.engineOk(["volume", "create", "files"]);
    await inFiles(n1, FILES);
    await until(async () => (await weft(n1, "volume", "ls")).stdout.includes("files"), {
      what: "the volume to be listed",
      ...WAIT,
    });
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("refuses a volume that a plain container uses", async () => {
    await n1.engineOk(
      "run -d --name plain --network none -v files:/files postgres sleep 9999".split(" "),
    );
    const output = await move(1, "files", "n2");
    await n1.engineOk(["rm", "-f", "plain"]);
    assert.match(
      output,
      /container plain uses volume files on n1: stop it first\nThe data stays on n1/,
    );
    assert.match(n1.daemonLog(), /object="volume files from n1 to n2"/);
  });

  it("keeps the source in use when the target is full, before or during the copy", async (t) => {
    await inFiles(
      n2,
      `mount -t tmpfs -o size=1m,nr_inodes=4,uid=${MAPPED_ROOT},gid=${MAPPED_ROOT} small "$PWD"`,
    );
    t.after(() => inFiles(n2, 'umount -l "$PWD"'));
    assert.match(await move(1, "files", "n2"), /n2 has 1.* free, and the copy needs 2/);
    await inFiles(n2, 'mount -o remount,size=100m "$PWD"');
    assert.match(await move(1, "files", "n2"), /No space left on device.*\nThe data stays on n1/);
    await withoutLeftovers();
    assert.match((await weft(n1, "volume", "ls")).stdout, /n1 +-\nfiles +n2 +- +partial copy/);
  });

  it("carries all attributes there and back, and corrects a stale copy", async () => {
    const original = await inFiles(n1, LISTING);
    await move(0, "files", "n2");
    const mapped = original
      .replace(
        / (\d+):(\d+) /g,
        (_, uid, gid) => ` ${MAPPED_ROOT + Number(uid)}:${MAPPED_ROOT + Number(gid)} `,
      )
      .replace("user:55", `user:${MAPPED_ROOT + 55}`);
    assert.equal(await inFiles(n2, LISTING), mapped);
    assert.equal(await inFiles(n1, LISTING), original);
    await n2.engineOk(
      "run -d --name plain --network none -v files:/files postgres sleep 9999".split(" "),
    );
    assert.match(await move(1, "files", "n1"), /Nothing was copied to n1/);
    await n2.engineOk(["rm", "-f", "plain"]);
    assert.match((await weft(n1, "volume", "ls")).stdout, /n1 +- +stale copy/);
    // Neither the size nor the time shows this change.
    await inFiles(
      n1,
      "touch -r hard extra; echo SECRET >hard; touch -r extra hard; rm program random sparse",
    );
    await move(0, "files", "n1");
    assert.equal(await inFiles(n1, LISTING), original);
    await withoutLeftovers();
    for (const { name } of [n1, n2]) {
      const { code, stderr } = await weft(n1, "volume", "rm", "--yes", "files", name);
      assert.equal(code, 0, stderr);
    }
  });

  it("loses no committed row of PostgreSQL, after a killed command and in the guide's move", async () => {
    const rows = await writtenDatabase(swarm, n1, ["sh", "-c", HOLDING]);
    const [{ containerID } = assert.fail()] = await swarm.running("shop_db");
    await n1.engineOk(["exec", containerID, "touch", "/hold"]);
    const command = await n1.spawn([...MOVE, "shop_data", "n2"]);
    await until(() => command.output().includes("Stopping") || !command.running, {
      what: "the freeze",
      ...WAIT,
    });
    assert.ok(command.running, command.output());

    const [name] = /weft-move-\w+/.exec(await swarm.docker("service", "ls")) ?? assert.fail();
    const greeting = (options: string) =>
      n1.docker([
        "exec",
        `${name}-to`,
        "socat",
        "-u",
        `OPENSSL:${name}-from:8730,verify=0,readbytes=7${options}`,
        "-",
      ]);
    assert.match((await greeting(",cert=/run/secrets/identity")).stdout, /@RSYNCD/);
    assert.equal((await greeting("")).stdout, "", "a client without the key gets nothing");

    await command.end("SIGKILL");
    await n1.engine(["exec", containerID, "rm", "/hold"]);
    await withoutLeftovers();
    await allRowsKept(rows);
    assert.equal((await swarm.converged("shop_db"))[0]?.host, n1);

    const guide = new Guide("guides/volumes.md#move-one-volume", swarm.lab, {
      replace: { notes: "shop_data", editor: "shop_db" },
    });
    await guide.run("Move one volume");
    await allRowsKept(rows);
    await withoutLeftovers();
    await guide.run("Delete the old copy");
    await allRowsKept(rows);
  });
});

async function inFiles(host: Host, script: string): Promise<string> {
  const path = await host.engineOk(["volume", "inspect", "-f", "{{.Mountpoint}}", "files"]);
  return await host.execOk(["sh", "-ec", `cd "$0"\n${script}`, path.trim()]);
}
