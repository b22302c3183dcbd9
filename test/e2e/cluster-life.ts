/** Creating, joining and leaving a cluster. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { VERSION } from "../../src/base/version.ts";
import { DOCKER_CLIS } from "../../src/lab/docker-clis.ts";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { weft } from "../support/swarm.ts";
import { assertSameTraces, type Traces, tracesOf } from "../support/traces.ts";

const TOKEN = /^SWMTKN-1-[0-9a-z]{50}-[0-9a-z]{25}$/;
const ID = "[0-9a-z]{25}";
const NOT_IN_A_SWARM =
  'Error response from daemon: This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.';
const A_WORKER =
  "Error response from daemon: This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.";
const NOT_PART = "Error response from daemon: This node is not part of a swarm";
const ALREADY_PART =
  'Error response from daemon: This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.';
const LAST_MANAGER =
  "Error response from daemon: You are attempting to leave the swarm on a node that is participating as a manager. Removing the last manager erases all current state of the swarm. Use `--force` to ignore this message.";

/** The other tests use the newest installed CLI. This one uses the oldest. */
const CLI = DOCKER_CLIS.at(-1) ?? "docker";

const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];

/**
 * Runs on two hosts with running daemons and no cluster. Each test continues where the previous one ended.
 */
export function clusterLife(hosts: () => readonly [Host, Host]): void {
  describe(`a cluster's life, step by step, with ${CLI}`, () => lifeOf(hosts));
}

function lifeOf(hosts: () => readonly [Host, Host]): void {
  const ok = async (host: Host, ...args: string[]) =>
    (await host.dockerOk(args, { cli: CLI })).trim();
  const refused = async (host: Host, ...args: string[]) => {
    const { code, stdout, stderr } = await host.docker(args, { cli: CLI });
    assert.equal(code, 1, `docker ${args.join(" ")} ended with ${code}: ${stdout}${stderr}`);
    return stderr.trim();
  };
  const stateOf = (host: Host) => ok(host, "info", "--format", "{{.Swarm.LocalNodeState}}");
  const workerToken = () => ok(hosts()[0], "swarm", "join-token", "-q", "worker");

  let alone: Traces[];
  /** Join tokens that became invalid by the rotation of the root, and by their own rotation. */
  let ended: { readonly byRoot: string; readonly byRotation: string };

  test("outside a cluster, its commands are refused and `docker info` says inactive", async () => {
    const [n1] = hosts();
    assert.equal(await stateOf(n1), "inactive");
    for (const command of [
      ["node", "ls"],
      ["service", "ls"],
      ["service", "create", "--no-resolve-image", "nginx"],
      ["swarm", "join-token", "worker"],
    ]) {
      assert.equal(await refused(n1, ...command), NOT_IN_A_SWARM, command.join(" "));
    }
    assert.equal(await refused(n1, "swarm", "leave"), NOT_PART);
    // The Engine creates rules with its first container. They are not Weft's.
    const first = ["run", "--rm", "busybox", "true"];
    await Promise.all(hosts().map((host) => host.engineOk(first)));
    alone = await Promise.all(hosts().map((host) => tracesOf(host)));
  });

  test("swarm init creates a manager and prints the join command", async () => {
    const [n1] = hosts();
    const output = await ok(n1, "swarm", "init", "--advertise-addr", n1.ip);
    const listed = await ok(n1, "node", "ls", "--format", "{{.Hostname}} {{.Status}}");
    assert.equal(listed, "n1 Ready", "the next command can name the node");
    const nodeID = await ok(n1, "info", "--format", "{{.Swarm.NodeID}}");
    const token = await workerToken();
    assert.match(nodeID, new RegExp(`^${ID}$`));
    assert.match(token, TOKEN);
    assert.equal(
      output,
      [
        `Swarm initialized: current node (${nodeID}) is now a manager.`,
        "",
        "To add a worker to this swarm, run the following command:",
        "",
        `    docker swarm join --token ${token} ${n1.ip}:2377`,
        "",
        "To add a manager to this swarm, run 'docker swarm join-token manager' and follow the instructions.",
      ].join("\n"),
    );
    assert.equal(await refused(n1, "swarm", "init"), ALREADY_PART);
    assert.equal(await refused(n1, "swarm", "join", "--token", token, n1.ip), ALREADY_PART);
    assert.equal(await refused(n1, "swarm", "leave"), LAST_MANAGER);
  });

  test("`docker info` has the Swarm section", async () => {
    const [n1] = hosts();
    const info = await ok(n1, "info");
    for (const line of [
      /^ Swarm: active$/m,
      /^ {2}NodeID: [0-9a-z]{25}$/m,
      /^ {2}Is Manager: true$/m,
      /^ {2}ClusterID: [0-9a-z]{25}$/m,
      /^ {2}Managers: 1$/m,
      /^ {2}Nodes: 1$/m,
      /^ {2}Data Path Port: 4789$/m,
      /^ {3}Task History Retention Limit: 5$/m,
      /^ {3}Heartbeat Period: 5 seconds$/m,
      /^ {3}Expiry Duration: 3 months$/m,
      new RegExp(`^ {2}Node Address: ${n1.ip}$`, "m"),
      new RegExp(`^ {3}${n1.ip}:2377$`, "m"),
      /^ Server Version: /m,
      /^ Storage Driver: overlay2$/m,
    ]) {
      assert.match(info, line);
    }
  });

  test("an invalid join is refused with its reason and leaves nothing", async () => {
    const [n1, n2] = hosts();
    const token = await workerToken();
    const [prefix, version, digest = "", secret = ""] = token.split("-");
    const flipped = `${digest.slice(0, -1)}${digest.endsWith("1") ? "2" : "1"}`;
    const join = (tokenOf: string, address: string) =>
      refused(n2, "swarm", "join", "--token", tokenOf, address);
    const badSecret = `${prefix}-${version}-${digest}-${"0".repeat(secret.length)}`;
    assert.match(
      await join(badSecret, n1.ip),
      /rpc error: code = InvalidArgument desc = A valid join token is necessary to join this cluster$/,
    );
    assert.match(
      await join(`${prefix}-${version}-${flipped}-${secret}`, n1.ip),
      /remote CA does not match fingerprint\. Expected: [0-9a-f]{64}$/,
    );
    assert.match(await join("garbage", n1.ip), /invalid join token$/);
    assert.match(await join(token, `${n1.ip}:2399`), /Unavailable.*connection refused/);
    assert.equal(await stateOf(n2), "inactive");
    assert.equal((await ok(n1, "node", "ls", "-q")).split("\n").length, 1);
  });

  test("a worker joins by token, and node ls shows it", async () => {
    const [n1, n2] = hosts();
    const output = await ok(n2, "swarm", "join", "--token", await workerToken(), `${n1.ip}:2377`);
    assert.equal(output, "This node joined a swarm as a worker.");
    assert.equal(await stateOf(n2), "active");
    const format = "{{.Hostname}} {{.Status}} {{.Availability}} {{.ManagerStatus}} {{.Self}}";
    const nodes = (await ok(n1, "node", "ls", "--format", format)).split("\n").sort();
    assert.deepEqual(nodes, ["n1 Ready Active Leader true", "n2 Ready Active  false"]);
    const table = await ok(n1, "node", "ls");
    assert.match(table, /^ID +HOSTNAME +STATUS +AVAILABILITY +MANAGER STATUS +ENGINE VERSION$/m);
    assert.match(table, /^[0-9a-z]{25} \* +n1 +Ready +Active +Leader +\d+\.\d+\.\d+/m);
    assert.equal(await ok(n2, "info", "--format", "{{.Swarm.ControlAvailable}}"), "false");
    assert.equal(await ok(n2, "info", "--format", "{{.Swarm.NodeAddr}}"), n2.ip);
    assert.equal(await ok(n1, "info", "--format", "{{.Swarm.Nodes}}"), "2");
  });

  test("node inspect prints a summary or JSON", async () => {
    const [n1] = hosts();
    const pretty = await ok(n1, "node", "inspect", "--pretty", "n2");
    for (const line of [
      /^ID:\s+[0-9a-z]{25}$/m,
      /^Hostname:\s+n2$/m,
      /^ State:\s+Ready$/m,
      /^ Availability:\s+Active$/m,
      /^ Address:\s+192\.168\.99\.101$/m,
      /^ Operating System:\s+linux$/m,
      /^ CPUs:\s+\d+$/m,
      /^Engine Version:\s+\d+/m,
    ]) {
      assert.match(pretty, line);
    }
    const [node] = JSON.parse(await ok(n1, "node", "inspect", "self")) as Record<string, unknown>[];
    assert.partialDeepStrictEqual(node, {
      Spec: { Role: "manager", Availability: "active", Labels: {} },
      Description: { Hostname: "n1", Platform: { OS: "linux" } },
      Status: { State: "ready", Addr: n1.ip },
      ManagerStatus: { Leader: true, Reachability: "reachable", Addr: `${n1.ip}:2377` },
    });
    assert.match(
      await refused(n1, "node", "inspect", "nosuch"),
      /node nosuch not found|No such node: nosuch/,
    );
  });

  test("weft nodes lists each node's version, on a worker too", async () => {
    const [, n2] = hosts();
    const { stdout } = await weft(n2, "nodes");
    for (const node of ["n1 +leader", "n2 +worker"]) {
      assert.match(stdout, new RegExp(`^${ID} +${node} +ready +${VERSION}$`, "m"));
    }
  });

  test("node update sets labels and availability", async () => {
    const [n1] = hosts();
    await ok(n1, "node", "update", "--label-add", "zone=a", "--availability", "pause", "n2");
    const format = "{{.Spec.Labels.zone}} {{.Spec.Availability}}";
    assert.equal(await ok(n1, "node", "inspect", "--format", format, "n2"), "a pause");
    await ok(n1, "node", "update", "--label-rm", "zone", "--availability", "active", "n2");
    const { labels, availability } = JSON.parse(
      await ok(
        n1,
        "node",
        "inspect",
        "--format",
        '{"labels":{{json .Spec.Labels}},"availability":{{json .Spec.Availability}}}',
        "n2",
      ),
    ) as { labels: object; availability: string };
    assert.deepEqual({ labels, availability }, { labels: {}, availability: "active" });
  });

  test("a worker refuses cluster commands and names a manager", async () => {
    const [, n2] = hosts();
    for (const command of [
      ["node", "ls"],
      ["service", "ls"],
      ["service", "create", "--no-resolve-image", "nginx"],
      ["service", "ps", "web"],
      ["swarm", "join-token", "worker"],
    ]) {
      assert.equal(await refused(n2, ...command), A_WORKER, command.join(" "));
    }
  });

  test("swarm ca --rotate replaces the root and shows its progress", async () => {
    const [n1] = hosts();
    const [root, byRoot] = [await ok(n1, "swarm", "ca"), await workerToken()];
    const output = await ok(n1, "swarm", "ca", "--rotate");
    const fresh = await ok(n1, "swarm", "ca");
    assert.match(output, /desired root digest: sha256:[0-9a-f]{64}/);
    // The CLI prints the number of finished nodes only on a terminal.
    assert.match(output, /rotated TLS certificates:/);
    assert.match(output, /rotated CA certificates:/);
    assert.ok(output.endsWith(fresh), output);
    assert.notEqual(fresh, root);
    assert.equal(await ok(n1, "node", "ls", "--format", "{{.TLSStatus}}"), "Ready\nReady");
    const byRotation = await workerToken();
    assert.notEqual(byRotation.split("-")[2], byRoot.split("-")[2]);
    ended = { byRoot, byRotation };
  });

  test("join-token prints the command, and --rotate replaces the token", async () => {
    const [n1] = hosts();
    const output = await ok(n1, "swarm", "join-token", "worker");
    const join = `docker swarm join --token ${ended.byRotation} ${n1.ip}:2377`;
    assert.equal(
      output,
      `To add a worker to this swarm, run the following command:\n\n    ${join}`,
    );
    assert.match(await ok(n1, "swarm", "join-token", "-q", "manager"), TOKEN);
    const fresh = await ok(n1, "swarm", "join-token", "--rotate", "-q", "worker");
    assert.match(fresh, TOKEN);
    assert.notEqual(fresh, ended.byRotation);
  });

  test("a node that left is down, can be removed, and joins again, but not with an old token", async () => {
    const [n1, n2] = hosts();
    const nodeID = await ok(n2, "info", "--format", "{{.Swarm.NodeID}}");
    assert.match(
      await refused(n1, "node", "rm", nodeID),
      new RegExp(
        `code = FailedPrecondition desc = node ${nodeID} is not down and can't be removed$`,
      ),
    );
    assert.equal(await ok(n2, "swarm", "leave"), "Node left the swarm.");
    assert.equal(await stateOf(n2), "inactive");
    assert.equal(await refused(n2, "swarm", "leave"), NOT_PART);
    const state = () => ok(n1, "node", "inspect", "--format", "{{.Status.State}}", nodeID);
    await until(async () => (await state()) === "down", { what: "n2 to be down" });
    assert.equal(await ok(n1, "node", "rm", nodeID), nodeID);
    assert.match(
      await refused(n2, "swarm", "join", "--token", ended.byRoot, n1.ip),
      /remote CA does not match fingerprint/,
    );
    assert.match(
      await refused(n2, "swarm", "join", "--token", ended.byRotation, n1.ip),
      /A valid join token is necessary to join this cluster$/,
    );
    await ok(n2, "swarm", "join", "--token", await workerToken(), n1.ip);
    assert.notEqual(await ok(n2, "info", "--format", "{{.Swarm.NodeID}}"), nodeID);
  });

  test("the manager leaves with --force, which ends the cluster and leaves no trace of it", async () => {
    const [n1, n2] = hosts();
    const web = ["--name", "web", "-p", "8080:80", "--mode", "global", "--update-monitor", "500ms"];
    const output = await ok(n1, "service", "create", ...web, ...SLEEP);
    assert.match(
      output,
      /overall progress: 2 out of 2 tasks[^]*verify: Service (?:\w+ )?converged$/,
    );
    assert.equal(await ok(n2, "swarm", "leave"), "Node left the swarm.");
    assert.equal(await refused(n1, "swarm", "leave"), LAST_MANAGER);
    assert.equal(await ok(n1, "swarm", "leave", "--force"), "Node left the swarm.");
    for (const [index, host] of hosts().entries()) {
      assert.equal(await stateOf(host), "inactive");
      assertSameTraces(host, alone[index] ?? {}, await tracesOf(host));
    }
    assert.equal(await refused(n1, "node", "ls"), NOT_IN_A_SWARM);
  });
}
