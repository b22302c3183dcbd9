/** Servers in memory for `weft setup`. They note what must never happen, and can cut the connection at any call. */
import assert from "node:assert/strict";
import type { Finding } from "../../doctor/finding.ts";
import { type Package, releaseOf } from "../packages.ts";
import type { Role } from "../plan.ts";
import type { RemoteHost } from "../remote-host.ts";
import { type Setup, setUpCluster } from "../set-up-cluster.ts";
import type { ClusterNode, Survey } from "../survey.ts";

/** A daemon is healthy this long after its start. */
const START_MS = 20_000;
const KEY = "SWMKEY-1-secret";

export function debOf(version: string): Package {
  return { file: `weft_${version}_amd64.deb`, format: "deb", processor: "amd64", version };
}

export class FakeServer {
  readonly name: string;
  address: string;
  engine: Survey["engine"] = "installed";
  installation: Survey["installation"] = "none";
  version = "";
  /** The version of the running daemon. */
  daemon = "";
  healthyAt = 0;
  startMs = START_MS;
  aptLockedUntil = 0;
  joiningUntil = 0;
  isLocked = false;
  isSocketSwitched = false;
  role: Role | undefined;
  findings: readonly Finding[] = [];
  findingsUntil = Number.POSITIVE_INFINITY;

  constructor(number: number) {
    this.name = `n${number}`;
    this.address = `10.0.0.${number}`;
  }
}

export class FakeServers {
  readonly all: readonly FakeServer[];
  /** As "n1 init". */
  readonly changes: string[] = [];
  readonly harm: string[] = [];
  output = "";
  isEncryptionOn = false;
  hasAutolock = false;
  /** The connection ends when this reaches 0. Each change counts before and after its effect. */
  momentsLeft = Number.POSITIVE_INFINITY;
  onChange: (change: string) => void = () => {};
  #now = 0;

  /** A letter for each server: a manager "M" or a worker "w" with this version, or "." for an empty one. */
  constructor(roles: string, version = "0.5.0") {
    this.all = Array.from(roles, (letter, at) => {
      const server = new FakeServer(at + 1);
      if (letter === ".") return server;
      server.role = letter === "M" ? "manager" : "worker";
      server.installation = "complete";
      server.version = server.daemon = version;
      return server;
    });
  }

  get roles(): string {
    return this.all.map(({ role }) => (role ? { manager: "M", worker: "w" }[role] : ".")).join("");
  }

  server(number: number): FakeServer {
    return this.all[number - 1] ?? assert.fail();
  }

  setUp(setup: Partial<Setup> = {}): Promise<void> {
    return setUpCluster({
      hosts: this.all.map((server) => this.#remote(server)),
      packages: [debOf("0.5.0")],
      advertised: new Map(),
      commandWith: (options) => `weft setup ${options.join(" ")}`,
      isDryRun: false,
      machine: { overrides: [], contextAddress: () => undefined },
      waiter: { monotonic: () => this.#now, sleep: async (delayMs) => (this.#now += delayMs) },
      print: (line) => (this.output += `${line}\n`),
      ...setup,
    });
  }

  isHealthy({ daemon, isLocked, healthyAt }: FakeServer): boolean {
    return daemon !== "" && !isLocked && this.#now >= healthyAt;
  }

  survey(server: FakeServer): Survey {
    const { name, address, role, daemon, version, installation, isSocketSwitched } = server;
    const outside = this.#now < server.joiningUntil ? "pending" : "inactive";
    const running = role === undefined ? outside : "active";
    const state = daemon && (server.isLocked ? "locked" : running);
    const isManager = state === "active" && role === "manager";
    return {
      destination: `root@${name}`,
      hostname: name,
      format: "deb",
      processor: "amd64",
      addresses: [{ link: "eth0", cidr: `${address}/24` }],
      firewall: "ufw",
      engine: server.engine,
      wireGuardPackage: "",
      installation,
      version,
      isDaemonStale: daemon !== "" && daemon !== version,
      isSocketSwitched,
      userOutsideGroup: "",
      hasServices: false,
      isEncryptionOn: isManager && this.isEncryptionOn,
      state,
      error: "",
      nodeID: role === undefined ? "" : `id-${name}`,
      managerAddr: isManager ? `${address}:2377` : "",
      hasAutolock: isManager && this.hasAutolock,
      nodes: state === "active" ? this.#nodes() : [],
    };
  }

  #nodes(): readonly ClusterNode[] {
    const leader = this.all.find((each) => each.role === "manager" && this.isHealthy(each));
    return this.all
      .filter(({ role }) => role !== undefined)
      .map((server) => ({
        id: `id-${server.name}`,
        hostname: server.name,
        address: server.address,
        version: releaseOf(server.daemon),
        isReady: this.isHealthy(server),
        isManager: server.role === "manager",
        isLeader: server === leader,
        isReachable: server.role === "manager" && this.isHealthy(server),
      }));
  }

  #remote(server: FakeServer): RemoteHost {
    const change = async (what: string, effect: () => unknown = () => {}) => {
      this.#moment();
      this.changes.push(`${server.name} ${what}`);
      effect();
      this.onChange(`${server.name} ${what}`);
      this.#moment();
      return what;
    };
    const enter = (role: Role) => {
      assert.equal(this.survey(server).state, "inactive");
      server.role = role;
    };
    const asManager = (answer: string) =>
      this.survey(server).managerAddr ? answer : assert.fail("no manager");
    return {
      destination: `root@${server.name}`,
      logIn: async () => {},
      survey: async () => this.survey(server),
      membership: async () => this.survey(server),
      rotateLogs: () => change("logs"),
      upload: () => change("upload"),
      install: async ({ version }) => {
        if (this.#now < server.aptLockedUntil) return false;
        await change("unpack", () =>
          Object.assign(server, { installation: "unfinished", version }),
        );
        await change("configure", () => (server.installation = "complete"));
        return true;
      },
      start: () => change("start", () => this.#restart(server)),
      switchSocket: () => change("socket", () => (server.isSocketSwitched = true)),
      init: () =>
        change("init", () =>
          enter(this.#nodes().length === 0 ? "manager" : assert.fail("two clusters")),
        ),
      switchEncryption: async (choice) => {
        await change(asManager("encryption"), () => (this.isEncryptionOn = choice === "on"));
        return [];
      },
      joinToken: async (role) => asManager(`SWMTKN-${role}`),
      join: (_address, _manager, token) =>
        change("join", () => enter(token === "SWMTKN-manager" ? "manager" : "worker")),
      promote: (id) =>
        change(asManager("promote"), () => (this.server(Number(id.at(-1))).role = "manager")),
      backUp: () => change(asManager("backup")),
      unlockKey: async () => asManager(KEY),
      unlock: (key) => change("unlock", () => (server.isLocked = key !== KEY)),
      doctor: async () => (this.#now < server.findingsUntil ? server.findings : []),
    };
  }

  #restart(server: FakeServer): void {
    if (server.role !== undefined) {
      const ill = this.all.find(
        (other) => other !== server && other.role && !this.isHealthy(other),
      );
      if (ill) this.harm.push(`${server.name} restarts while ${ill.name} is not healthy`);
      if (!this.changes.some((each) => each.endsWith("backup"))) this.harm.push("no backup");
      server.healthyAt = this.#now + server.startMs;
    }
    server.daemon = server.version;
    server.isLocked = this.hasAutolock && server.role === "manager";
  }

  #moment(): void {
    if (this.momentsLeft-- <= 0) throw new Error("connection lost");
  }
}
