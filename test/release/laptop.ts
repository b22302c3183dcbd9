/** A user's Linux with a clone, git, make, ssh and Docker. It has neither Debian's tools, nor npm or Node.js. */
import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { DEBIAN_CLI } from "../../src/lab/docker-clis.ts";
import type { Machine } from "../../src/lab/machine.ts";
import { TIED } from "../../src/lab/namespaces.ts";
import { runOk, Service } from "../../src/lab/process.ts";
import { rootOf } from "../../src/lab/releases.ts";
import { answersPing } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import type { System } from "./system.ts";

/** Each machine of the lab has its own /opt and /etc. */
const HOME = "/opt/laptop";
/** The user's only programs. macOS has them too. Its awk is `original-awk` in Debian. */
const PROGRAMS = `sh make git ssh cat dirname find grep mkdir readlink rm sed uname ${DEBIAN_CLI}`;
const PREPARE = `mkdir -p ${HOME}/bin; cd ${HOME}
for program in ${PROGRAMS}; do ln -s "$(command -v $program)" bin/; done
ln -s /usr/bin/original-awk bin/awk
git clone --quiet --depth 1 "file://$0" 'my weft'
ssh-keygen -q -t ed25519 -N '' -f key`;
/** Makes a stand-in for Docker Hub's image, with this machine's registry and CAs for npm. */
const IMPORT = `tar -c -C "$0" . -C /etc/ssl/certs ca-certificates.crt |
${DEBIAN_CLI} import --change "ENV npm_config_registry=$1 NODE_EXTRA_CA_CERTS=/ca-certificates.crt" - debian:13`;
/** The address of slirp4netns' DNS forwarder. */
const NAME_SERVER = "10.0.2.3";
const SLOW = { timeoutMs: 1_800_000 };

export class Laptop {
  readonly #machine: Machine;

  private constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** The clone has this checkout's last commit. Docker does not run yet. */
  static async create(machine: Machine): Promise<Laptop> {
    await machine.execOk(["sh", "-ec", PREPARE, REPOSITORY]);
    const settings = `IdentityFile ${HOME}/key\nIdentityAgent none\nBatchMode yes\n`;
    writeFileSync(machine.path("/etc/ssh/ssh_config"), settings);
    return new Laptop(machine);
  }

  async startDocker(): Promise<void> {
    const machine = this.#machine;
    await this.#connectToRegistries();
    await machine.spawn(["dockerd", "--dns", NAME_SERVER]);
    await until(() => answersPing(machine.path("/run/docker.sock")), { what: "the Engine" });
    const root = (await rootOf("trixie", { isFresh: true })) ?? assert.fail();
    const env = process.env as Record<string, string>;
    const registry = (await runOk(["npm", "config", "get", "registry"], { env })).trim();
    await machine.execOk(["sh", "-ec", IMPORT, root, registry], SLOW);
  }

  /** The host and the user learn each other's keys. */
  async meet(host: System): Promise<void> {
    const stdin = readFileSync(this.#machine.path(`${HOME}/key.pub`));
    await host.sh("mkdir -p ~/.ssh; cat >> ~/.ssh/authorized_keys", { stdin });
    const key = await host.sh("cat /etc/ssh/ssh_host_ed25519_key.pub");
    appendFileSync(this.#machine.path("/etc/ssh/ssh_known_hosts"), `${host.name} ${key}\n`);
  }

  /** Runs commands in the clone, which must end with this status. Resolves with both outputs. */
  async sh(commands: string, status = 0): Promise<string> {
    const user = ["env", "-i", "-C", `${HOME}/my weft`, `HOME=${HOME}`, `PATH=${HOME}/bin`];
    const argv = [...user, "sh", "-ec", `exec 2>&1; ${commands}`];
    const { code, stdout } = await this.#machine.exec(argv, SLOW);
    assert.equal(code, status, stdout);
    return stdout;
  }

  /** The lab's LAN leads nowhere, and the build needs apt and npm. slirp4netns leaves this machine's own network as it is. */
  async #connectToRegistries(): Promise<void> {
    const machine = this.#machine;
    await machine.execOk(["ip", "route", "delete", "default"]);
    const slirp = [
      "slirp4netns",
      "--configure",
      "--disable-host-loopback",
      `${machine.pid}`,
      "tap0",
    ];
    await Service.start([...TIED, ...slirp], { logFile: machine.logFile("slirp4netns") });
    await until(() => machine.execOk(["ip", "route", "show", "default"]), { what: "the route" });
  }
}
