/** `weft` on a laptop, over a real sshd. n1 and n2 are two clusters. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { LabLaptop, sshdUnavailable } from "../../support/lab-laptop.ts";

const skip = (await labUnavailable()) ?? sshdUnavailable() ?? false;

describe("weft on a laptop", { skip }, () => {
  let lab: Lab;
  let laptop: LabLaptop;
  let n1: Host;
  let n2: Host;

  before(async () => {
    lab = await Lab.create({ hosts: 2, images: ["busybox"] });
    [n1, n2] = [lab.host(1), lab.host(2)];
    laptop = await LabLaptop.of(lab);
    for (const host of [n2, n1]) {
      await host.startDaemon({ hasSocketUnit: true });
      await host.dockerOk(["swarm", "init", "--advertise-addr", host.ip]);
      await laptop.use(host);
    }
  });
  after(() => lab?.[Symbol.asyncDispose]());

  async function loginsOf(work: () => Promise<unknown>): Promise<number> {
    const earlier = laptop.logins(n1);
    await work();
    return laptop.logins(n1) - earlier;
  }
  const leftovers = () => laptop.sh("ls -A tmp; ps -u ada -o comm= | grep -x 'ssh\\|sh' || true");

  it("costs one login for a command, and leaves nothing behind", async () => {
    const nodes = async () => assert.match(await laptop.sh("weft nodes"), / n1 +leader/);
    assert.equal(await loginsOf(nodes), 1);
    await until(async () => (await leftovers()) === "", { what: "the end of ssh" });
  });

  const fails = async (commands: string, status: number, message: RegExp) => {
    const { code, stderr } = await laptop.exec(commands);
    assert.match(stderr, message);
    assert.equal(code, status);
  };
  /** Starts `weft ui`, and resolves when an open page has got the cluster's state. */
  async function openPage() {
    const ui = await laptop.spawn("exec weft ui");
    const url = await until(() => /http:\S+(?=\n)/.exec(ui.output())?.[0], { what: "the page" });
    const page = await laptop.spawn(`exec curl -sN ${url}stream`);
    await until(() => page.output().includes('"state"'), { what: "the page's state" });
    return { ui, page, url };
  }

  it("does the daily work, and refuses the commands that need a host", async () => {
    assert.match(await laptop.sh("echo 1 | weft secret set key -; docker secret ls"), /\n\w+ +key/);
    assert.match(await laptop.sh("weft backup saved; weft backup --check saved"), /is complete/);
    assert.match(await laptop.sh("weft nodes --host ssh://root@n2"), / n2 +leader/);
    await fails("weft doctor", 2, /on a host where Weft is installed/);
    await fails("weft volume move data n2", 2, /Type it on a manager/);
  });

  for (const setting of ["MaxSessions=1", "AllowTcpForwarding=no"]) {
    it(`passes 15 of Docker's commands over one login with ${setting}, and ends after a kill`, async () => {
      await laptop.restartSSH(n1, setting);
      const { ui, page } = await openPage();
      assert.match(await laptop.sh("stat -c %a tmp/*"), /^(700\n)+$/);
      const all = `export DOCKER_HOST=unix://$(echo $TMPDIR/*/api.sock)
seq 15 | xargs -P 15 -I@ sh -c 'timeout 1 docker events; docker node ls -q'`;
      assert.match(await laptop.sh(all, { cli: "newest" }), /^(\w+\n){15}$/);
      assert.equal(laptop.logins(n1), 1);
      await ui.end("SIGKILL");
      await page.end();
      await until(async () => (await leftovers()) === "", { what: "the end of ssh" });
    });
  }
});
