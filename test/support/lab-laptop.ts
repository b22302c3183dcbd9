/** The lab's client as a user's laptop: no root, Docker's CLI, a `weft` without native libraries as on macOS, and SSH to the hosts. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { COMPOSE, DEBIAN_CLI, NEWEST_CLI } from "../../src/lab/docker-clis.ts";
import type { Host } from "../../src/lab/host.ts";
import type { Lab } from "../../src/lab/lab.ts";
import type { Machine } from "../../src/lab/machine.ts";
import type { RunOptions, RunResult, Service } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";

export const SSHD = "/usr/sbin/sshd";
/** Each machine of the lab has its own /opt and /etc. */
export const LAPTOP_HOME = "/opt/laptop";
export const LAPTOP_USER = "ada";

/**
 * Has the layout of packaging/container/write-runner.sh. The user may be unable to read the repository, so its large
 * programs are mounted. macOS lets a user listen on any port too.
 */
const INSTALL = `cd "$1"; home=${LAPTOP_HOME}
echo "${LAPTOP_USER}:x:1900:1900::$home:/bin/sh" >>/etc/passwd
install -D packaging/container/laptop-weft.sh $home/bin/weft
cp -r --parents dist/cli dist/ui package.json $home
mkdir -p $home/.ssh $home/tmp $home/newest $home/.docker/cli-plugins
ssh-keygen -q -t ed25519 -N '' -f $home/.ssh/id_ed25519
ssh-keygen -q -t ed25519 -N '' -f $home/host-key
echo "* $(cat $home/host-key.pub)" >$home/.ssh/known_hosts
ln -s ${DEBIAN_CLI} $home/bin/docker
chown -hR 1900:1900 $home
lend() { [ ! -e "$1" ] || { touch "$2"; mount --bind -o ro "$1" "$2"; }; }
lend node_modules/node-linux-*/bin/node $home/node
lend "$2" $home/newest/docker
lend "$3" $home/bin/docker-compose
lend "$3" $home/.docker/cli-plugins/docker-compose
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start`;

export interface LaptopOptions extends RunOptions {
  /** The working directory. By default the user's home. */
  readonly directory?: string;
  /** By default Debian's, which is the oldest CLI that users have. */
  readonly cli?: "debian" | "newest";
}

const laptops = new WeakMap<Lab, Promise<LabLaptop>>();

export function sshdUnavailable(): string | undefined {
  return existsSync(SSHD) ? undefined : `${SSHD} is missing: run 'scripts/setup.sh slow'`;
}

export class LabLaptop {
  readonly machine: Machine;
  readonly #servers = new Map<Host, Service>();

  private constructor(machine: Machine) {
    this.machine = machine;
  }

  /** A lab has one laptop. Its `weft` is the compiled one. */
  static of(lab: Lab): Promise<LabLaptop> {
    const install = async () => {
      await lab.client().execOk(["sh", "-ec", INSTALL, "sh", REPOSITORY, NEWEST_CLI, COMPOSE]);
      return new LabLaptop(lab.client());
    };
    const laptop = laptops.get(lab) ?? install();
    laptops.set(lab, laptop);
    return laptop;
  }

  /** Starts the host's sshd, and makes a context with the host's name the current one. */
  async use(host: Host): Promise<void> {
    await this.reach(host);
    const create = `docker context create ${host.name} --docker host=ssh://root@${host.name}`;
    await this.sh(`export DOCKER_CONTEXT=default
docker context inspect ${host.name} || ${create}; docker context use ${host.name}`);
  }

  /** Starts the host's sshd, unless it runs. */
  async reach(host: Host): Promise<void> {
    if (this.#servers.get(host)?.running !== true) await this.restartSSH(host);
  }

  /**
   * Starts sshd with Debian's settings and these, such as "AllowTcpForwarding=no". It accepts the user's key for every
   * account. `docker` reaches Weft in its sessions, as after `weft docker-socket cluster`.
   */
  async restartSSH(host: Host, ...settings: readonly string[]): Promise<void> {
    await this.#servers.get(host)?.end();
    const copy = (from: string, to: string) =>
      writeFileSync(host.path(to), readFileSync(this.machine.path(`${LAPTOP_HOME}/${from}`)), {
        mode: to.endsWith(".pub") ? 0o644 : 0o600,
      });
    mkdirSync(host.path("/run/sshd"), { recursive: true, mode: 0o755 });
    copy("host-key", "/etc/ssh/lab-host-key");
    copy(".ssh/id_ed25519.pub", "/etc/ssh/laptop.pub");
    const options = [
      ...settings,
      "AuthorizedKeysFile=/etc/ssh/laptop.pub .ssh/authorized_keys",
      "SetEnv=PATH=/opt/weft/bin:/usr/local/bin:/usr/bin:/bin DOCKER_HOST=unix:///run/weft.sock",
    ].flatMap((option) => ["-o", option]);
    const sshd = await host.spawn([SSHD, "-D", "-e", "-h", "/etc/ssh/lab-host-key", ...options]);
    this.#servers.set(host, sshd);
    await until(() => sshd.output().includes("listening"), { what: "sshd" });
  }

  /** The logins that the host's sshd has accepted since its start. */
  logins(host: Host): number {
    return (
      this.#servers
        .get(host)
        ?.output()
        .match(/^Accepted /gm)?.length ?? 0
    );
  }

  /** The arguments that run these commands as the user. They stop at the first failure. */
  argv(commands: string, { directory = LAPTOP_HOME, cli, env }: LaptopOptions = {}): string[] {
    const first = cli === "newest" ? `${LAPTOP_HOME}/newest:` : "";
    const variables = Object.entries({
      HOME: LAPTOP_HOME,
      TMPDIR: `${LAPTOP_HOME}/tmp`,
      PATH: `${first}${LAPTOP_HOME}/bin:/usr/local/bin:/usr/bin:/bin:/usr/sbin`,
      NODE_COMPILE_CACHE: `${LAPTOP_HOME}/compiled`,
      ...env,
    }).map(([name, value]) => `${name}=${value}`);
    return [
      ...["setpriv", "--reuid=1900", "--regid=1900", "--clear-groups"],
      // Without a terminal, ssh cannot ask the person who runs the tests.
      ...["setsid", "--wait", "env", "-i", "-C", directory, ...variables],
      ...["bash", "-ec", commands],
    ];
  }

  /** Resolves with any exit status. */
  exec(commands: string, options: LaptopOptions = {}): Promise<RunResult> {
    return this.machine.exec(this.argv(commands, options), options);
  }

  /** The commands must succeed. Resolves with their output. */
  sh(commands: string, options: LaptopOptions = {}): Promise<string> {
    return this.machine.execOk(this.argv(commands, options), options);
  }

  spawn(commands: string, options: LaptopOptions = {}): Promise<Service> {
    return this.machine.spawn(this.argv(commands, options));
  }

  /** Writes a file of the user, and its directories. A relative path begins in the user's home. */
  async write(path: string, text: string): Promise<void> {
    await this.sh('mkdir -p "$(dirname "$FILE")"; cat >"$FILE"', {
      stdin: text,
      env: { FILE: path },
    });
  }
}
