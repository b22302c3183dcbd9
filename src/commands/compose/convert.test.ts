import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { containerOptionsOf } from "../../shared/cluster/tasks/container-labels.ts";
import { checkLabels } from "../../shared/cluster/testing/label-checks.ts";
import { convertProject, payloadVariables } from "./convert.ts";
import { parseProject } from "./escapes.ts";
import { formatFindings } from "./finding-text.ts";
import { compact } from "./section.ts";
import { converted, NEWEST, valueAt } from "./testing/conversion.ts";

const KEY = "com.docker.compose.service";
const after = (condition: string, more: Json = {}) => ({
  depends_on: { db: { condition, required: true, ...more } },
});

describe("a recorded project", () => {
  const recorded = new URL("testing/shop/recorded.json", import.meta.url);
  const project = parseProject(readFileSync(recorded, "utf8"));
  const contentDirectory = { path: "/files", variables: { PASSWORD: "hidden" } };
  const { stack, files, findings } = convertProject(project, { ...NEWEST, contentDirectory });

  it("becomes a stack", () => {
    assert.deepEqual(valueAt(stack, "services/app-test"), {
      image: "busybox",
      entrypoint: [""],
      command: ["sleep", "100000"],
      stop_signal: "SIGKILL",
      environment: {
        FORMAT: '{{"{{"}}.Level}} {{"{{"}}{ }}',
        HASH: "$2y$10$abc",
        TERM: '{{""}}',
        ODD: 'no \x7f\x85\u2028 "é😀"\n\t: #',
        PASSWORD: "pa$s$$word",
        SHELL_TEXT: ["$HOME $", "{HOME} $$"].join(""),
      },
      extra_hosts: ["printer:192.0.2.7"],
      healthcheck: { start_period: "24h" },
      ulimits: { core: { soft: 0, hard: 0 }, nofile: { soft: 1000, hard: 2000 } },
      labels: {
        price$: "5$",
        "weft.container.devices": "/dev/zero:/dev/source:r",
        "weft.container.security-opt": "no-new-privileges:true",
      },
      networks: { default: { aliases: ["app.test", "shop-app.test-1"] } },
      volumes: [{ type: "tmpfs", target: "/scratch", tmpfs: { size: 1_048_576 } }],
      configs: [{ source: "settings", target: "/etc/settings", mode: 0o440 }],
      secrets: [{ source: "password", target: "/run/secrets/password" }],
      deploy: {
        restart_policy: { condition: "on-failure" },
        resources: { limits: { cpus: "0.5", memory: "67108864", pids: 100 } },
        labels: { [KEY]: "app.test", "weft.after": "db,migrate" },
      },
    });
    assert.deepEqual(valueAt(stack, "services/migrate/deploy"), {
      mode: "replicated-job",
      restart_policy: { condition: "none" },
      labels: { [KEY]: "migrate", "weft.after": "db" },
    });
    assert.deepEqual(valueAt(stack, "services/db/networks/default/aliases"), [
      "postgres",
      "database",
    ]);
    assert.equal(valueAt(stack, "services/web/image"), "shop-web");
    assert.deepEqual(
      Object.keys(stack),
      "version services networks volumes configs secrets".split(" "),
    );
    assert.equal(stack["version"], "3.9");
    assert.deepEqual(stack["volumes"], { data: {} });
    assert.deepEqual(stack["networks"], {
      default: {},
      "cache-isolated": { internal: true },
      "host-mode": { name: "host", external: true },
    });
  });

  it("has files for its config and its secret", () => {
    assert.deepEqual(payloadVariables(project), ["PASSWORD"]);
    assert.deepEqual(stack["secrets"], { password: { file: "/files/shop.secret.password" } });
    assert.deepEqual(Object.fromEntries(files), {
      "/files/shop.config.settings": "cost=$5 password=pa$s$$word\n",
      "/files/shop.secret.password": "hidden",
    });
  });

  it("lists what is lost, last and without any value", () => {
    const text = formatFindings(findings);
    assert.match(
      text,
      /\nNot converted:\n(?: .*\n)* {2}services\.app\.test\.cpuset\n {4}A stack [^\n]+\.\n$/,
    );
    assert.doesNotMatch(text, /hidden|pa\$s/);
  });
});

describe("keys that a stack lacks", () => {
  const keys =
    `annotations blkio_config cgroup cgroup_parent cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period
    cpu_rt_runtime cpu_shares cpuset device_cgroup_rules dns_opt domainname external_links group_add mac_address
    mem_swappiness memswap_limit models oom_kill_disable platform post_start pre_start pre_stop runtime storage_opt
    use_api_socket userns_mode uts volumes_from`.split(/\s+/);

  it("are listed, each with its own advice", () => {
    const { lost, findings, at } = converted({
      web: Object.fromEntries(keys.map((key) => [key, "x"])),
    });
    assert.deepEqual(lost.toSorted(), keys.map((key) => `web.${key}`).toSorted());
    assert.doesNotMatch(formatFindings(findings), /no such setting/);
    assert.deepEqual(Object.keys(at("services/web") ?? {}), [
      "image",
      "healthcheck",
      "networks",
      "deploy",
    ]);
  });

  it("include unknown keys at any depth, and known ones of another type", () => {
    const web = { later: 1, "x-own": 1, ports: [{ target: 80, later: true }], tmpfs: 5 };
    const deploy = { resources: { limits: { later: "1" } } };
    assert.deepEqual(converted({ web: { ...web, deploy } }, { later: [1] }).lost.toSorted(), [
      "later",
      "web.deploy.resources.limits.later",
      "web.later",
      "web.ports[80].later",
      "web.tmpfs",
    ]);
  });

  it("include a provider's service, which nothing waits for", () => {
    const db = { image: undefined, provider: { type: "cloud" } };
    const { lost, at } = converted({ db, web: after("service_started") });
    assert.deepEqual(
      [lost, at("services/db"), at("services/web/deploy/labels")],
      [["db"], undefined, { [KEY]: "web" }],
    );
  });

  it("depend on the CLI's version", () => {
    const subpath = { type: "volume", source: "data", target: "/a", volume: { subpath: "a" } };
    const web = { oom_score_adj: 5, healthcheck: { start_interval: "1s" }, volumes: [subpath] };
    const by = (cliVersion: number) => {
      const { at, lost } = converted({ web }, {}, { cliVersion });
      return [at("version"), lost.length, at("services/web/volumes")];
    };
    assert.throws(() => by(20), /needs Docker's CLI 23 or later/);
    assert.deepEqual(by(23), ["3.9", 3, undefined]);
    assert.deepEqual(by(26), ["3.12", 2, undefined]);
    assert.deepEqual(by(28), ["3.13", 0, [subpath]]);
  });
});

describe("container options", () => {
  const optionsOf = (web: Json) => {
    const { at, lost } = converted({ web });
    return { lost, ...containerOptionsOf({ labels: (at("services/web/labels") ?? {}) as Labels }) };
  };

  it("devices come as text or as mappings", () => {
    const cdi = "nvidia.com/gpu=0";
    const devices = [
      { kind: "path", onHost: "/dev/a", inContainer: "/dev/b", permissions: "r" },
      { kind: "cdi", name: cdi },
    ];
    assert.deepEqual(optionsOf({ devices: ["/dev/a:/dev/b:r", cdi] }), { lost: [], devices });
    const mappings = [
      { source: "/dev/a", target: "/dev/b", permissions: "r" },
      { source: cdi, target: cdi, permissions: "rwm" },
    ];
    assert.deepEqual(optionsOf({ devices: mappings }), { lost: [], devices });
  });

  it("GPUs come from gpus and from reservations", () => {
    const devices = [
      {
        driver: "nvidia",
        device_ids: ["0", "1"],
        capabilities: ["gpu", "utility"],
        options: { a: "1,2", b: "3" },
      },
      { driver: "cdi", device_ids: ["vendor.com/gpu=0"], capabilities: ["gpu"] },
      { capabilities: ["tpu"], count: 1 },
    ];
    assert.deepEqual(
      optionsOf({ gpus: [{ count: -1 }], deploy: { resources: { reservations: { devices } } } }),
      {
        lost: ["web.deploy.resources.reservations.devices[2]"],
        devices: [{ kind: "cdi", name: "vendor.com/gpu=0" }],
        gpus: [
          { driver: "", count: -1, deviceIDs: [], capabilities: ["gpu"], options: {} },
          {
            driver: "nvidia",
            count: 0,
            deviceIDs: ["0", "1"],
            capabilities: ["utility", "gpu"],
            options: { a: "1,2", b: "3" },
          },
        ],
      },
    );
  });

  it("values that the cluster would refuse are listed, and the others stay", () => {
    const web = {
      devices: ["/dev/a /dev/mem"],
      security_opt: ["seccomp:./profile.json", "apparmor:unconfined"],
      privileged: true,
      pid: "service:db",
      ipc: "host",
      shm_size: "1024",
    };
    assert.deepEqual(optionsOf(web), {
      lost: ["web.devices", "web.security_opt", "web.pid", "web.shm_size"],
      privileged: true,
      securityOpts: ["apparmor=unconfined"],
      ipc: "host",
    });
  });
});

describe("start order and restarts", () => {
  const STARTED = after("service_started");
  const COMPLETED = after("service_completed_successfully");
  const policy = (restart_policy: Json) => ({ deploy: { restart_policy } });

  for (const [db, web, expected, isLost] of [
    [{}, {}, { condition: "on-failure" }, false],
    [{ restart: "no" }, {}, { condition: "none" }, false],
    [{ restart: "unless-stopped" }, {}, { condition: "any" }, false],
    [{ restart: "on-failure:3" }, {}, { condition: "on-failure", max_attempts: 3 }, false],
    [{ restart: "always", ...policy({ condition: "none" }) }, {}, { condition: "none" }, false],
    [policy({ delay: "5s" }), {}, { condition: "any", delay: "5s" }, false],
    [{ restart: "no" }, STARTED, { condition: "on-failure" }, true],
    [{}, COMPLETED, { condition: "none" }, false],
    [{ restart: "on-failure:2" }, COMPLETED, { condition: "on-failure", max_attempts: 2 }, false],
  ] as const) {
    it(`${JSON.stringify(db)} beside ${JSON.stringify(web)}`, () => {
      const { at, lost } = converted({ db, web });
      assert.deepEqual(at("services/db/deploy/restart_policy"), expected);
      assert.deepEqual(lost, isLost ? ["db.restart"] : []);
    });
  }

  it("a job has no rolling update, and all its dependents wait for its end", () => {
    const db = { deploy: { mode: "global", update_config: { parallelism: 2 } } };
    const other = { ...STARTED, restart: "always" };
    const { at, lost, notes } = converted({ db, web: { ...COMPLETED, restart: "always" }, other });
    assert.deepEqual(at("services/db/deploy"), {
      mode: "global-job",
      labels: { [KEY]: "db" },
      restart_policy: { condition: "none" },
    });
    assert.deepEqual([lost, notes], [["db.deploy.update_config"], ["other.depends_on.db"]]);
  });

  it("restart and required are listed, and the file's own label is kept", () => {
    const deploy = { labels: { "weft.after": "other_db" } };
    const web = { ...after("service_healthy", { restart: true, required: false }), deploy };
    const { at, lost } = converted({ db: {}, web });
    assert.deepEqual(lost, ["web.depends_on.db.required", "web.depends_on.db.restart"]);
    assert.deepEqual(at("services/web/deploy/labels"), {
      [KEY]: "web",
      "weft.after": "other_db,db",
    });
    checkLabels(at("services/web/deploy/labels") as Labels);
  });
});

describe("names", () => {
  it("the stack's name replaces the project's, unless the file gives a name", () => {
    const volumes = {
      data: { name: "shop_data", driver_opts: { o: "password={{x" } },
      named: { name: "other" },
      outer: { name: "shop_outer", external: true },
    };
    assert.deepEqual(converted({ web: {} }, { volumes }).at("volumes"), {
      data: { driver_opts: { o: 'password={{"{{"}}x' } },
      named: { name: "other" },
      outer: { name: "shop_outer", external: true },
    });
  });

  it("only a service that writes a volume gets a fixed host name", () => {
    const hostnameOf = (mount: Json, more: Json = {}, key = "my_db") => {
      const volumes = [{ type: "volume", source: "data", target: "/a", ...mount }];
      return converted({ [key]: { volumes, ...more } }).at(`services/${key}/hostname`);
    };
    assert.equal(hostnameOf({}), "shop-my-db-{{.Task.Slot}}");
    assert.equal(hostnameOf({}, { hostname: "own" }), "own");
    assert.match(
      String(hostnameOf({}, { deploy: { mode: "global" } }, "a".repeat(58))),
      /^shop-a{32}-\{/,
    );
    assert.equal(hostnameOf({ read_only: true }), undefined);
    assert.equal(hostnameOf({ type: "bind", source: "/var/run/docker.sock" }), undefined);
    assert.equal(hostnameOf({}, { network_mode: "host" }), undefined);
  });

  it("two services cannot get one name", () => {
    assert.throws(() => converted({ "a.b": {}, "A-b": {} }), {
      message: "the service A-b has the name of a.b in a stack. Rename it",
    });
  });

  it("a link's alias exists only in the networks of the linking service", () => {
    const db = { hostname: "sql", networks: { default: null, back: { aliases: ["store"] } } };
    assert.deepEqual(
      converted({ db, web: { links: ["db:database"] } }).at("services/db/networks"),
      {
        default: { aliases: ["shop-db-1", "sql", "database"] },
        back: { aliases: ["store", "shop-db-1", "sql"] },
      },
    );
  });
});

describe("networks", () => {
  it("a bridge becomes an overlay, and the rest is listed", () => {
    const networks = {
      default: {
        name: "shop_default",
        driver: "bridge",
        driver_opts: {
          "com.docker.network.driver.mtu": "1400",
          "com.docker.network.bridge.name": "br0",
        },
        enable_ipv6: true,
        ipam: { config: [{ subnet: "10.9.0.0/24", gateway: "10.9.0.9" }, { subnet: "fd00::/64" }] },
      },
      lan: { name: "shop_lan", driver: "macvlan", driver_opts: { parent: "eth0" } },
    };
    const { at, lost } = converted({ web: {} }, { networks });
    assert.deepEqual(at("networks"), {
      default: {
        driver_opts: { "com.docker.network.driver.mtu": "1400" },
        ipam: { config: [{ subnet: "10.9.0.0/24" }] },
      },
      lan: { name: "shop_lan", external: true },
    });
    assert.deepEqual(lost, [
      "networks.default.enable_ipv6",
      "networks.default.driver_opts.com.docker.network.bridge.name",
      "networks.default.ipam.config[0].gateway",
      "networks.default.ipam.config[1]",
      "networks.lan",
    ]);
  });

  it("a service behind a VPN's container gets no way around it", () => {
    const { at, lost } = converted({ vpn: {}, web: { network_mode: "service:vpn" } });
    assert.deepEqual(at("services/web/networks"), { "web-isolated": {} });
    assert.deepEqual(
      [at("networks/web-isolated"), lost],
      [{ internal: true }, ["web.network_mode"]],
    );
  });
});

describe("other keys", () => {
  it("tmpfs keeps its size, and lists other options", () => {
    const { at, lost } = converted({
      web: { tmpfs: ["/a", "/b:ro,size=1k,mode=1777", "/c:exec,size=50%"] },
    });
    assert.deepEqual(at("services/web/volumes"), [
      { type: "tmpfs", target: "/a" },
      { type: "tmpfs", target: "/b", read_only: true, tmpfs: { size: 1024 } },
      { type: "tmpfs", target: "/c" },
    ]);
    assert.deepEqual(lost, ["web.tmpfs"]);
  });

  it("findings name a mount by its target, and no key that Compose has added", () => {
    const volumes = [
      { type: "volume", source: "db", target: "/private", bind: { selinux: "Z" }, volume: {} },
      { type: "volume", source: "db", target: "/shared", bind: { selinux: "z" }, volume: {} },
      { type: "volume", source: "db", target: "/slave", bind: { propagation: "rslave" } },
      { type: "bind", source: "/dev", target: "/dev", bind: {}, volume: { nocopy: true } },
      { type: "bind", source: "/srv", target: "/srv", bind: { selinux: "Z" } },
      { type: "volume", target: "/anonymous" },
    ];
    const { at, lost, notes, findings } = converted(
      { web: { volumes, restart: "always" } },
      { volumes: { db: { name: "shop_db" } } },
    );
    assert.deepEqual(
      at("services/web/volumes"),
      volumes.map(({ type, source, target }) => compact({ type, source, target })),
    );
    assert.deepEqual(lost, ["web.volumes[/srv]"]);
    assert.deepEqual(
      new Set(notes),
      new Set(["web.volumes[/private]", "web.volumes[/srv]", "web.volumes[/anonymous]"]),
    );
    assert.match(formatFindings(findings), /Not converted:\n.*\n.*SELinux option Z.*chcon/);
  });

  it("content without a directory or a value is listed, and has to exist", () => {
    const more = {
      configs: { a: { name: "shop_a", content: "text" } },
      secrets: { b: { name: "shop_b", environment: "UNSET" } },
    };
    const without = converted({ web: {} }, more);
    assert.deepEqual(without.at("configs"), { a: { name: "shop_a", external: true } });
    assert.deepEqual([without.lost, without.files.size], [["configs.a", "secrets.b"], 0]);
    const contentDirectory = { path: "/files", variables: { UNSET: null } };
    assert.deepEqual(converted({ web: {} }, more, { ...NEWEST, contentDirectory }).lost, [
      "secrets.b",
    ]);
  });

  it("labels for a proxy that reads containers, and pull_policy: never, are listed", () => {
    const { lost } = converted({
      a: { labels: { "traefik.http.routers.a.rule": "Host(`a.test`)" }, restart: "always" },
      b: { labels: { caddy_0: "b.test" }, pull_policy: "never", restart: "always" },
      c: {
        labels: { "traefik.enable": "false" },
        build: { context: "." },
        pull_policy: "never",
        restart: "always",
      },
    });
    assert.deepEqual(lost, ["a.labels", "b.labels", "b.pull_policy"]);
  });

  it("older forms, platform, scale and a disabled health check", () => {
    const web = {
      extra_hosts: { a: "::1" },
      secrets: [{ source: "key", mode: 288 }],
      healthcheck: { disable: true, test: ["CMD", "x"] },
      platform: "linux/arm64/v8",
      scale: 0,
      pids_limit: -1,
      restart: "always",
    };
    assert.deepEqual(converted({ web }).at("services/web"), {
      image: "nginx",
      extra_hosts: ["a:::1"],
      healthcheck: { disable: true },
      networks: { default: { aliases: ["shop-web-1"] } },
      secrets: [{ source: "key", mode: 288 }],
      deploy: {
        labels: { [KEY]: "web" },
        replicas: 0,
        restart_policy: { condition: "any" },
        placement: { constraints: ["node.platform.arch==aarch64"] },
      },
    });
  });
});
