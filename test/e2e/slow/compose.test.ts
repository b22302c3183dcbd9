/** `weft compose convert` and `weft deploy` with the real Compose and Docker's CLI. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { COMPOSE, composeUnavailable, NEWEST_CLI } from "../../../src/lab/docker-clis.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";
import { deployCases } from "./deploy-cases.ts";

const SHOP = join(REPOSITORY, "src/commands/compose/testing/shop");
const SERVERS = ["db", "app-test", "web", "monitor", "cache"].map((name) => `shop_${name}`);
const DEPLOY = "weft compose convert --content-dir /run/shop | docker stack deploy -c - shop";

/** Both checks fail until the test creates /ready. The image `checked` has one of its own. */
const CHECKED = `
x-server: &server
  restart: always
  init: true
  command: httpd -f -h /
services:
  logs:
    <<: *server
    image: busybox
    ports: ["8093:80"]
    healthcheck: { test: "wget -qO- http://logs/ready", interval: 1s, retries: 1, start_period: 1s }
  inherited:
    <<: *server
    image: checked
`;

describe("a Compose project", {
  skip: (await labUnavailable()) ?? composeUnavailable() ?? false,
}, () => {
  let swarm: Swarm;

  /** Runs commands with Compose as a plugin of the newest CLI. */
  async function sh(script: string, { stdin = "" } = {}) {
    const env = {
      PATH: [
        join(REPOSITORY, "bin"),
        dirname(NEWEST_CLI),
        dirname(process.execPath),
        "/usr/bin",
        "/bin",
      ].join(":"),
      HOME: "/root",
      // The project sets this variable to an empty text.
      TERM: "dumb",
      DOCKER_HOST: "unix:///run/weft.sock",
      DOCKER_CONFIG: "/run/docker-config",
    };
    const result = await swarm.manager.exec(["sh", "-ec", script], {
      env,
      stdin,
      timeoutMs: 300_000,
    });
    assert.equal(result.code, 0, result.stderr);
    return result;
  }
  const inApp = (script: string) => swarm.docker("exec", "shop_app-test", "sh", "-c", script);
  const running = async (name: string) => {
    await until(async () => (await swarm.running(name)).length === 1, {
      what: `a task of ${name}`,
      timeoutMs: 300_000,
    });
  };

  before(async () => {
    swarm = await Swarm.create({ hosts: 1, images: ["busybox", "nginx"] });
    await sh(
      `mkdir -p /run/docker-config/cli-plugins; ln -s ${COMPOSE} /run/docker-config/cli-plugins/`,
    );
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("is printed as the unit tests have recorded it", async () => {
    const { stdout } = await sh(`cd ${SHOP}; docker compose config --format json`);
    const recorded = readFileSync(join(SHOP, "recorded.json"), "utf8");
    assert.deepEqual(JSON.parse(stdout.replaceAll(SHOP, "/srv/shop")), JSON.parse(recorded));
  });

  it("starts in order, with the data of Compose's volume", async () => {
    await sh(
      "docker tag nginx shop-web; docker run --rm -v shop_data:/data busybox touch /data/earlier",
    );
    await sh(`cd ${SHOP}; ${DEPLOY}`);
    await running("shop_app-test");
    assert.equal((await swarm.tasks("shop_migrate"))[0]?.Status.State, "complete");
    for (const name of SERVERS) await running(name);
    assert.equal((await swarm.docker("exec", "shop_db", "ls", "/data")).trim(), "earlier\nready");
    assert.equal((await sh("stat -c %a /run/shop/*")).stdout, "600\n600\n");
  });

  it("keeps its text", async () => {
    const { stdout } = await sh("docker exec shop_app-test cat /proc/1/environ");
    for (const variable of [
      "PASSWORD=pa$s$$word",
      "HASH=$2y$10$abc",
      ["SHELL_TEXT=$HOME $", "{HOME} $$"].join(""),
      "FORMAT={{.Level}} {{{ }}",
      "TERM=",
      'ODD=no \x7f\x85\u2028 "é😀"\n\t: #',
    ]) {
      assert.ok(stdout.split("\0").includes(variable), `${variable} in ${stdout}`);
    }
    assert.equal(
      (await inApp("cat /etc/settings /run/secrets/password")).trim(),
      "cost=$5 password=pa$s$$word\npa$s$$word",
    );
    const label = '{{index .Spec.TaskTemplate.ContainerSpec.Labels "price$"}}';
    assert.equal(
      (await swarm.docker("service", "inspect", "-f", label, "shop_app-test")).trim(),
      "5$",
    );
  });

  it("has its devices, limits, names and networks", async () => {
    const facts =
      "test -c /dev/source && df -k /scratch | grep -c ' 1024 ' && stat -c %a /etc/settings";
    assert.equal((await inApp(facts)).trim(), "1\n440");
    // In a process of `docker exec`, Go's runtime races with older versions of runc, and may raise the soft limit.
    assert.match(await inApp("cat /proc/1/limits"), /^Max open files +1000 +2000 /m);
    await inApp(
      "for name in postgres database app.test; do nslookup -type=a $name. || exit 1; done",
    );
    const link = "readlink /proc/self/ns/net /proc/self/ns/pid".split(" ");
    const ofTask = await sh(
      "for kind in net pid; do docker exec shop_monitor readlink /proc/self/ns/$kind; done",
    );
    assert.equal(ofTask.stdout, (await swarm.manager.exec(link)).stdout);
    assert.doesNotMatch(await swarm.docker("exec", "shop_cache", "ip", "route"), /default/);
  });

  it("opens each port only at its addresses", async () => {
    await swarm.meshApplied();
    const isOpen = async (address: string) =>
      (await swarm.manager.exec(["curl", "-sgm", "60", `http://${address}/`])).code === 0;
    const { ip } = swarm.manager;
    const addresses = [
      "127.0.0.1:8080",
      `${ip}:8080`,
      `${ip}:8082`,
      "127.0.0.1:8082",
      "[::1]:8082",
      "[::1]:8081",
    ];
    assert.deepEqual(await Promise.all(addresses.map(isOpen)), [
      true,
      false,
      true,
      true,
      false,
      true,
    ]);
  });

  it("keeps its servers' tasks when it is deployed again", async () => {
    const specs = () => swarm.docker("service", "inspect", "-f", "{{json .Spec}}", ...SERVERS);
    const tasks = async () =>
      (await Promise.all(SERVERS.map((name) => swarm.tasks(name))))
        .flat()
        .map(({ ID }) => ID)
        .toSorted();
    const earlier = [await specs(), await tasks()];
    await sh(`cd ${SHOP}; ${DEPLOY} --detach=false`);
    assert.deepEqual([await specs(), await tasks()], earlier);
    await swarm.remove(...SERVERS, "shop_migrate");
  });

  it("survives a slow start, and passes a check of its own name", async () => {
    await sh(
      `docker create --name plain busybox
      docker commit -c 'HEALTHCHECK --interval=1s --retries=1 CMD test -e /ready' plain checked
      weft compose convert -p slow -f - --strict | docker stack deploy -c - slow`,
      { stdin: CHECKED },
    );
    for (const name of ["slow_logs", "slow_inherited"]) {
      const checked = async () => {
        const id = await swarm.docker("ps", "-qf", `name=${name}.`);
        const count = id && (await swarm.docker("inspect", "-f", "{{len .State.Health.Log}}", id));
        return Number(count) >= 4 && id;
      };
      const id = await until(checked, {
        what: `four failed checks of ${name}`,
        timeoutMs: 300_000,
      });
      await swarm.docker("exec", id, "touch", "/ready");
      await running(name);
      assert.equal((await swarm.tasks(name)).length, 1);
    }
    await swarm.remove("slow_logs", "slow_inherited");
  });

  deployCases(() => swarm);
});
