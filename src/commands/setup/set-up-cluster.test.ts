import assert from "node:assert/strict";
import { test } from "node:test";
import { fail, warn } from "../doctor/finding.ts";
import type { Setup } from "./set-up-cluster.ts";
import { debOf, FakeServers } from "./testing/fake-servers.ts";

const COURSES: readonly (readonly [
  before: string,
  after: string,
  version?: string,
  lock?: "autolock",
])[] = [
  [".", "M"],
  ["..", "Mw"],
  ["...", "MMM"],
  ["....", "MMMw"],
  ["Mw.", "MMM"],
  ["..wM", "MwMM"],
  ["MM.", "MMM"],
  ["MMww", "MMMw"],
  ["MMM.", "MMMw"],
  ["Mww.", "Mwww"],
  ["Mww", "Mww", "0.4.0"],
  ["MM", "MM", "0.4.0"],
  ["Mw.", "MMM", "0.4.0"],
  ["wMMM.", "wMMMw", "0.4.0"],
  ["MMM", "MMM", "0.5.0~20260101000000.abc1234"],
  ["MMMw", "MMMw", "0.4.0", "autolock"],
];

for (const [before, after, version = "0.5.0", lock] of COURSES) {
  test(`the hosts ${before} with ${lock ?? version} become ${after}, wherever the first run is interrupted`, async () => {
    for (let moment = 0, isInterrupted = true; isInterrupted; moment++) {
      const servers = new FakeServers(before, version);
      servers.hasAutolock = lock !== undefined;
      servers.momentsLeft = moment;
      await servers.setUp().catch((error: Error) => assert.match(error.message, /connection lost/));
      isInterrupted = servers.momentsLeft < 0;
      assert.ok(isInterrupted || moment > 0);
      servers.momentsLeft = Number.POSITIVE_INFINITY;
      if (isInterrupted) await servers.setUp();

      const story = `moment ${moment}\n${servers.output}`;
      assert.deepEqual([servers.roles, servers.harm], [after, []], story);
      for (const [at, server] of servers.all.entries()) {
        const found = [
          server.installation,
          server.daemon,
          servers.isHealthy(server),
          server.isSocketSwitched,
        ];
        assert.deepEqual(found, ["complete", "0.5.0", true, before[at] === "."], story);
      }
      const { length } = servers.changes;
      await servers.setUp();
      assert.deepEqual(servers.changes.slice(length), [], story);
      assert.doesNotMatch(servers.output, /SWM/);
    }
  });
}

test("a dry run prints the plan, and changes nothing", async () => {
  const servers = new FakeServers("Mw.", "0.4.0");
  await servers.setUp({ isDryRun: true });
  assert.match(servers.output, /root@n2 {2}upgrade Weft from 0.4.0 to 0.5.0/);
  assert.deepEqual(servers.changes, []);
});

test("one refused host keeps all hosts unchanged", async () => {
  const servers = new FakeServers("...");
  servers.server(3).installation = "foreign";
  await assert.rejects(servers.setUp(), /no host was changed/);
  assert.deepEqual(servers.changes, []);
});

test("an upgrade does not pass a host that stays ill, also when it is repeated", async () => {
  const servers = new FakeServers("MMM", "0.4.0");
  servers.server(2).startMs = Number.POSITIVE_INFINITY;
  await assert.rejects(servers.setUp(), /root@n2: the node is not healthy/);
  await assert.rejects(servers.setUp(), /root@n2: the node is not healthy/);
  assert.deepEqual(
    servers.all.map(({ version }) => version),
    ["0.4.0", "0.5.0", "0.4.0"],
  );
});

test("an upgrade stops if another manager fails during the upload", async () => {
  const servers = new FakeServers("MMM", "0.4.0");
  servers.onChange = (change) => {
    if (change === "n2 upload") servers.server(3).daemon = "";
  };
  await assert.rejects(servers.setUp(), /quorum. First bring back n3/);
  assert.equal(servers.server(2).version, "0.4.0");
});

test("the only manager is unlocked with the key from before its restart", async () => {
  const servers = new FakeServers("M", "0.4.0");
  servers.hasAutolock = true;
  await servers.setUp();
  assert.ok(servers.changes.includes("n1 unlock") && !servers.server(1).isLocked);
});

test("a join waits for the end of an interrupted one", async () => {
  const servers = new FakeServers("M.");
  servers.server(2).joiningUntil = 30_000;
  await servers.setUp();
  assert.equal(servers.roles, "Mw");
});

test("an installation waits for apt's lock, but not for ever", async () => {
  const servers = new FakeServers(".");
  servers.server(1).aptLockedUntil = 20 * 60_000;
  await assert.rejects(servers.setUp(), /keeps apt's lock/);
  await servers.setUp();
  assert.equal(servers.roles, "M");
});

test("the doctor's failures and closed ports fail the run, and other warnings do not", async () => {
  const servers = new FakeServers("M.");
  const withFinding = (finding: ReturnType<typeof warn>) => {
    servers.server(1).findings = [finding];
    return servers.setUp();
  };
  await assert.rejects(
    withFinding(warn("gossip", "silent", "any advice", ["7946/tcp", "7946/udp"])),
    /for node in 10.0.0.1 10.0.0.2; do\n +ufw allow from \$node to any port 7946 proto tcp\n.* udp\n +done/,
  );
  await assert.rejects(
    withFinding(fail("kernel", "too old", "install another")),
    /found a problem/,
  );
  assert.doesNotMatch(servers.output, /is ready/);
  await withFinding(warn("clock", "wrong", "set it"));
  assert.match(servers.output, /warn clock: wrong[^]*host=ssh:\/\/root@n1\/run\/weft.sock/);
});

test("a run right after the user has opened a port gives the nodes time to notice it", async () => {
  const servers = new FakeServers("Mw");
  servers.server(2).findings = [fail("gossip", "7946/tcp is closed", "open it")];
  servers.server(2).findingsUntil = 10_000;
  await servers.setUp();
  assert.match(servers.output, /need no change[^]*is ready/);
  assert.doesNotMatch(servers.output, /closed/);
});

test("a new cluster with public addresses ends encrypted, wherever its first run is interrupted", async () => {
  for (let moments = 0, isInterrupted = true; isInterrupted; moments++) {
    const servers = new FakeServers("..");
    for (const [at, server] of servers.all.entries()) server.address = `203.0.113.${at + 1}`;
    servers.momentsLeft = moments;
    isInterrupted = await servers.setUp().then(
      () => false,
      () => true,
    );
    servers.momentsLeft = Number.POSITIVE_INFINITY;
    await servers.setUp();
    assert.deepEqual([servers.roles, servers.isEncryptionOn], ["Mw", true], `after ${moments}`);
  }
});

test("only an Engine that the command installs gets settings, before its first start", async () => {
  const servers = new FakeServers("..");
  servers.server(2).engine = "missing";
  await servers.setUp();
  assert.deepEqual(
    servers.changes.filter((change) => /logs|n2 unpack/.test(change)),
    ["n2 logs", "n2 unpack"],
  );
});

test("packages are built after the hosts' check, and only if a host needs them", async () => {
  const built: string[] = [];
  const setup: Partial<Setup> = {
    packages: [{ ...debOf("0.5.0"), processor: "arm64" }, debOf("0.5.0")],
    provide: async (needed) => void built.push(...needed.map(({ processor }) => processor)),
  };
  const servers = new FakeServers(".");
  await servers.setUp({ ...setup, isDryRun: true });
  servers.server(1).engine = "swarm";
  await assert.rejects(servers.setUp(setup), /swarm mode/);
  assert.deepEqual(built, []);
  servers.server(1).engine = "installed";
  await servers.setUp(setup);
  await servers.setUp(setup);
  assert.deepEqual(built, ["amd64"]);
});
