/** `weft` on a laptop, over a real sshd. n1 and n2 are two clusters. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { EXECUTABLE } from "../../../src/commands/cli/options/common-options.ts";
import { EXIT } from "../../../src/commands/cli/reports/why-text.ts";
import { lastLines } from "../../../src/commands/setup/last-lines.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { LabLaptop, sshdUnavailable } from "../../support/lab-laptop.ts";

const REFUSE_LOGINS = `table inet logins { chain refuse {
  type filter hook input priority 0; ip protocol tcp tcp dport 22 tcp flags syn counter reject
}; }`;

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
      await host.startDaemon();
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
    const follow = `new WebSocket("${url}stream").onmessage = ({ data }) => console.log(data)`;
    const page = await laptop.spawn(`exec ./node -e '${follow}'`);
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

  const secretsOf = (host: Host) => host.dockerOk(["secret", "ls", "--format={{.Name}}"]);

  it("changes only the cluster of --context", async () => {
    await laptop.restartSSH(n1);
    await laptop.sh("echo 1 | WEFT_HOST=ssh://root@n1 weft --context n2 secret set staging -");
    assert.match(await secretsOf(n2), /staging/);
    assert.doesNotMatch(await secretsOf(n1), /staging/);
    await fails("weft nodes --context n3", 1, /n3 does not exist.*docker context ls/s);
  });

  it("reaches each cluster after the last lines of its setup", async () => {
    for (const { name } of [n2, n1]) {
      const text = lastLines(
        { destination: `root@${name}`, nodeID: "", isSocketSwitched: true, userOutsideGroup: "" },
        { overrides: ["DOCKER_HOST"], contextAddress: () => undefined },
      );
      const pasted = text.match(/^ .*/gm)?.join("\n") ?? "";
      const env = { DOCKER_HOST: "unix:///nowhere.sock" };
      assert.match(await laptop.sh(pasted, { env }), new RegExp(` ${name} +leader`));
    }
  });

  it("follows the user's SSH settings, and shares the user's own login", async () => {
    await laptop.write(
      ".ssh/config",
      `Host inner
  HostName n1
  User root
  ProxyJump root@n2
  RequestTTY force
  RemoteCommand top
  LocalForward 9000 localhost:9000
  ExitOnForwardFailure yes
Host kept
  HostName n1
  User root
  ControlMaster auto
  ControlPath ~/.ssh/%C
  ControlPersist 1m
Host slow
  HostName n1
  User root
  ControlMaster auto
  ControlPath ~/.ssh/slow
  ControlPersist 1m
  ProxyCommand sh -c 'sleep 11; exec socat - TCP:%h:22'
`,
    );
    assert.match(await laptop.sh("weft nodes --host ssh://inner"), / n1 +leader/);
    // The two logins overlap, and take as long as a jump host's passphrase may.
    const pair = "seq 2 | xargs -P 2 -I@ timeout 90 weft nodes --host ssh://slow";
    assert.equal((await laptop.sh(pair)).match(/ n1 +leader/g)?.length, 2);
    const thrice = "export DOCKER_HOST=ssh://kept; docker node ls; weft nodes; weft nodes";
    assert.equal(await loginsOf(() => laptop.sh(thrice)), 1);
    assert.doesNotMatch(await laptop.sh("ss -xl"), /weft-/);
    await laptop.sh("ssh -O exit kept; rm .ssh/config");
    await until(async () => (await leftovers()) === "", { what: "the end of ssh" });
  });

  it("names the command that helps a key without an agent, and a user outside the group", async () => {
    await laptop.sh("ssh-keygen -qp -N passphrase -f .ssh/id_ed25519");
    await fails("weft nodes", 1, /Permission denied.*'ssh-add'/s);
    await laptop.sh("ssh-keygen -qp -P passphrase -N '' -f .ssh/id_ed25519");
    await n1.execOk(["useradd", "--no-log-init", "--home-dir=/", "--shell=/bin/sh", "bob"]);
    const asBob = "weft nodes --host ssh://bob@n1";
    // A shared login keeps the groups with which it began.
    await laptop.write(
      ".ssh/config",
      "ControlMaster auto\nControlPath ~/.ssh/%C\nControlPersist 1m",
    );
    await laptop.sh("ssh bob@n1 true");
    await fails(asBob, 1, /On n1, 'sudo usermod -aG docker bob'.*'ssh -O stop bob@n1'/);
    await n1.execOk(["usermod", "-aG", "docker", "bob"]);
    const text = lastLines(
      { destination: "bob@n1", nodeID: "", isSocketSwitched: true, userOutsideGroup: "bob" },
      { overrides: [], contextAddress: () => undefined },
    );
    // The lab's hosts have no sudo.
    const pasted = text.match(/^ +ssh (?!.*sudo).*/gm)?.join("\n") ?? "";
    assert.match(await laptop.sh(`${pasted}\n${asBob}`), / n1 +leader/);
    await laptop.sh(`rm .ssh/config\n${pasted}`);
  });

  it("outlasts a crash of the daemon with its first login", async () => {
    await n1.dockerOk([
      "service",
      "create",
      "-d",
      "--name=late",
      "--constraint=node.labels.ready==1",
      "busybox",
      "sleep",
      "1000",
    ]);
    const logins = await loginsOf(async () => {
      const wait = await laptop.spawn("weft why late --wait 4m; echo passed");
      await until(() => wait.output().includes("waiting for late"), { what: "the wait" });
      await n1.killDaemon();
      await until(() => wait.output().includes("systemctl start weft"), { what: "the notice" });
      await n1.startDaemon();
      await until(() => n1.dockerOk(["node", "update", "--label-add=ready=1", "n1"]), {
        what: "the manager",
      });
      await until(() => !wait.running, { what: "the verdict" });
      assert.match(wait.output(), /passed\n$/);
    });
    assert.equal(logins, 1);
  });

  it("copies another cluster over one login", async () => {
    // From here on, n1 has the laptop's key.
    for (const file of ["id_ed25519", "known_hosts"])
      await n1.execOk(["install", "-m", "600", "/dev/stdin", `/run/${file}`], {
        stdin: await laptop.sh(`cat .ssh/${file}`),
      });
    writeFileSync(
      n1.path("/etc/ssh/ssh_config"),
      "IdentityFile /run/id_ed25519\nUserKnownHostsFile /run/known_hosts\nBatchMode yes\n",
    );
    await laptop.restartSSH(n2);
    await n1.execOk([EXECUTABLE, "import", "copy", "ssh://root@n2", "--save", "/run/saved"]);
    assert.equal(laptop.logins(n2), 1);
  });

  it("changes no other cluster while the chosen one is stopped", async () => {
    await n2.stopDaemon();
    const stopped = /Weft does not run on that host.*On n2, 'systemctl start weft'/s;
    await fails("weft why --context n2", EXIT.unknown, stopped);
    // systemd keeps the socket of a stopped daemon, and closes each connection.
    await n2.spawn(["socat", "UNIX-LISTEN:/run/weft.sock,fork,unlink-early", "EXEC:true"]);
    await until(() => n2.execOk(["ss", "-Hxl", "src", "/run/weft.sock"]), { what: "the socket" });
    // Docker's socket on n2 reaches the Engine, as after a stop of the unit.
    await laptop.restartSSH(n2, "SetEnv=PATH=/usr/bin:/bin");
    const { code, stderr } = await n1.exec([EXECUTABLE, "secret", "set", "password", "-"], {
      stdin: "of staging",
      env: { DOCKER_HOST: "ssh://root@n2" },
    });
    assert.match(stderr, stopped);
    assert.equal(code, 1);
    assert.doesNotMatch(await secretsOf(n1), /password/);
  });

  it("names another manager while the context's host is off", async () => {
    await n2.crash();
    await fails("weft nodes --context n2", 1, /If n2 is off, .*DOCKER_HOST=ssh:\/\/root@MANAGER/);
  });

  it("an open page logs in once in 30 s while the host refuses logins", async () => {
    const { ui, page } = await openPage();
    await n1.execOk(["nft", REFUSE_LOGINS]);
    await laptop.sh("ssh -S tmp/*/ssh -O exit n1");
    const problems = () => page.output().split("A firewall may limit logins").length - 1;
    await until(() => problems() >= 5, { what: "five questions" });
    assert.match(await n1.execOk(["nft", "list table inet logins"]), /counter packets 1 /);
    await page.end();
    await ui.end();
  });
});
