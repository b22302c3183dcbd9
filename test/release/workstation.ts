/** A user's own machine, where `weft setup` runs without root. */
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import type { Machine } from "../../src/lab/machine.ts";
import type { RunResult, Service } from "../../src/lab/process.ts";
import type { System } from "./system.ts";

/** Each machine of the lab has its own /opt and /etc. */
const HOME = "/opt/workstation";
const AS_USER = [
  "setpriv",
  "--reuid=nobody",
  "--regid=nogroup",
  "--clear-groups",
  "env",
  "-C",
  HOME,
  `HOME=${HOME}`,
  `TMPDIR=${HOME}`,
];
/** The lab names a Docker context in the environment, and a user's shell does not. */
const SETUP = [...AS_USER, "env", "-u", "DOCKER_CONTEXT", `${HOME}/usr/bin/weft`, "setup"];
const SETUP_MS = 1_800_000;

export class Workstation {
  readonly #machine: Machine;

  private constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** The user gets a key, and the program of this Debian package. */
  static async create(machine: Machine, deb: string, sshConfig = ""): Promise<Workstation> {
    await machine.execOk(["dpkg-deb", "--extract", deb, HOME]);
    await machine.execOk(["chown", "nobody", HOME]);
    await machine.execOk([...AS_USER, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key"]);
    const common = `IdentityFile ${HOME}/key\nIdentityAgent none\nBatchMode yes\nKexAlgorithms curve25519-sha256`;
    writeFileSync(machine.path("/etc/ssh/ssh_config"), `${common}\n${sshConfig}\n`);
    return new Workstation(machine);
  }

  /** Copies packages into a directory of the user. */
  async keep(directory: string, ...files: readonly string[]): Promise<void> {
    await this.#machine.execOk([
      "install",
      "-D",
      "-m",
      "644",
      "-t",
      `${HOME}/${directory}`,
      ...files,
    ]);
  }

  /** The host and the user learn each other's keys. */
  async meet(host: System, user = "root"): Promise<void> {
    const stdin = readFileSync(this.#machine.path(`${HOME}/key.pub`));
    await host.sh(`mkdir -p ~${user}/.ssh; cat >> ~${user}/.ssh/authorized_keys`, { stdin });
    const key = await host.sh("cat /etc/ssh/ssh_host_ed25519_key.pub");
    appendFileSync(
      this.#machine.path("/etc/ssh/ssh_known_hosts"),
      `${host.ip},${host.name} ${key}\n`,
    );
  }

  setup(words: string): Promise<RunResult> {
    return this.#machine.exec([...SETUP, ...words.split(" ")], { timeoutMs: SETUP_MS });
  }

  startSetup(words: string): Promise<Service> {
    return this.#machine.spawn([...SETUP, ...words.split(" ")], { name: `setup-${Date.now()}` });
  }

  sh(commands: string): Promise<string> {
    return this.#machine.execOk([
      ...AS_USER,
      "sh",
      "-ec",
      `unset DOCKER_HOST DOCKER_CONTEXT; ${commands}`,
    ]);
  }
}
