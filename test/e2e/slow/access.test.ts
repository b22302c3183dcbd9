/**
 * Access to published ports, restricted by service labels and by a node's default. The hosts have no default
 * route, because a cluster needs none. They have a second network for the tunnels only.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { probe } from "../../support/probing.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const STUB_RESOLVER = new URL("stub-resolver.ts", import.meta.url).pathname;
const OPEN = 8080;
const DIRECT = 8081;
const PLAIN = 8082;
/**
 * How often one message may be logged while a cluster starts and a daemon restarts. An endless loop would exceed
 * it.
 */
const REPEATS_MAX = 12;

describe("a port with restricted access", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, clients: 2, images: ["nginx"], ipv6: true }));
    const [manager, worker] = [swarm.host(1), swarm.host(2)];
    for (const host of swarm.hosts) {
      for (const family of ["-4", "-6"])
        await host.execOk(["ip", family, "route", "del", "default"]);
      await host.addLink(`${dataPathOf(host)}/24`);
      await host.execOk(["nft", "-f", "-"], { stdin: PATHS });
      await host.startDaemon();
    }
    const init = ["--advertise-addr", manager.ip, "--data-path-addr", "eth1"];
    await swarm.docker("swarm", "init", ...init);
    const token = await swarm.docker("swarm", "join-token", "-q", "worker");
    const join = ["--token", token, "--data-path-addr", dataPathOf(worker)];
    await worker.dockerOk(["swarm", "join", ...join, manager.ip]);
    await swarm.allReady();
    await swarm.docker("network", "create", "--driver", "overlay", "lan");
    const making = swarm.create(
      ...["plain", "--network", "lan", "--constraint", "node.role==worker"],
      ...["--publish", `${PLAIN}:80`, "nginx"],
    );
    await swarm.create(
      ...["web", "--mode", "global", "--publish", `${OPEN}:80`],
      ...["--publish", `published=${DIRECT},target=80,mode=host`],
      ...["--label", `weft.publish.allow.${OPEN}=${swarm.client().ip},${swarm.client().ipv6}/128`],
      ...["--label", `weft.publish.allow.${DIRECT}=${swarm.client().ip}`, "nginx"],
    );
    await making;
    await swarm.meshApplied();
    await swarm.answering(OPEN);
    await swarm.answering(PLAIN);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("works without a default route, for the LAN, the hosts, their containers and tasks", async () => {
    const client = swarm.client();
    for (const { ip } of swarm.hosts) assert.equal(await answer(client, ip, PLAIN), client.ip);
    const [manager, worker] = [swarm.host(1), swarm.host(2)];
    await manager.engineOk(["run", "--detach", "--name", "guest", "nginx"]);
    const [task] = await swarm.running("plain");
    assert.equal(task?.host, worker);
    const containers = [await manager.container("guest"), await worker.container(task.containerID)];
    for (const place of [...swarm.hosts, ...containers]) {
      const addresses = swarm.hosts.map(({ ip }) => ip);
      const own = containers.includes(place) ? [] : ["127.0.0.1"];
      const asks = [...addresses, ...own].map((address) => ({
        kind: "http" as const,
        address,
        port: PLAIN,
      }));
      const results = await probe(place, asks);
      assert.deepEqual([...new Set(results.map(({ error }) => error))], [undefined], place.name);
    }
    await manager.engineOk(["rm", "--force", "guest"]);
  });

  it("is reached only through the network that was chosen for the tunnels", async () => {
    const addresses = await swarm.docker(
      ...["node", "inspect", "--format", "{{.Status.Addr}}", "n1", "n2"],
    );
    assert.deepEqual(
      addresses.split("\n"),
      swarm.hosts.map(({ ip }) => ip),
    );
    for (const host of swarm.hosts) {
      const links = await host.execOk(["ip", "-d", "-o", "link", "show", "type", "vxlan"]);
      const ends = [...links.matchAll(/ local (\S+) /g)].map(([, end]) => end);
      // One tunnel for the mesh, and one for each overlay network with a task.
      const count = host === swarm.manager ? 1 : 2;
      assert.deepEqual(ends, Array.from({ length: count }).fill(dataPathOf(host)), links);
      const counted = await host.execOk(["nft", "list", "table", "inet", "paths"]);
      assert.doesNotMatch(counted, /counter packets 0 /, `the tunnel's packets at ${host.name}`);
    }
  });

  it("is answered for allowed clients only, over IPv6 too", async () => {
    const [friend, outsider] = [swarm.client(), swarm.lab.client(2)];
    const wanted = swarm.hosts.flatMap(({ ip, ipv6 }) => [
      ...[OPEN, DIRECT].flatMap((port) => [
        { from: friend, address: ip, port, expected: friend.ip },
        { from: outsider, address: ip, port, expected: "ECONNREFUSED" },
        { from: outsider, address: ipv6, port, expected: "ECONNREFUSED" },
      ]),
      { from: friend, address: ipv6, port: OPEN, expected: friend.ipv6 },
      { from: friend, address: ipv6, port: DIRECT, expected: "ECONNREFUSED" },
    ]);
    await Promise.all(
      wanted.map(async ({ from, address, port, expected }) => {
        assert.equal(
          await answer(from, address, port),
          expected,
          `${from.name} at ${address}:${port}`,
        );
      }),
    );
    assert.notEqual(await answer(swarm.manager, "127.0.0.1", OPEN), "ECONNREFUSED");
  });

  it("is answered at the chosen IPv6 addresses, to clients of the allowed IPv6 networks", async () => {
    const NARROW = 8083;
    const [host, other, client] = [swarm.host(1), swarm.host(2), swarm.client()];
    const limits = [
      `weft.publish.address.${NARROW}=${host.ipv6}`,
      `weft.publish.allow.${NARROW}=${client.ipv6}/64`,
    ];
    await publish(NARROW, ...limits);
    const isOpen = async () => (await answer(client, host.ipv6, NARROW)) === client.ipv6;
    await until(isOpen, { what: "the port to be answered at one IPv6 address" });
    assert.equal(await answer(client, other.ipv6, NARROW), "ECONNREFUSED");
    assert.equal(await answer(client, host.ip, NARROW), "ECONNREFUSED");
  });

  it("is answered at an interface's current addresses, and refused on a host without that interface", async () => {
    const EDGE = 8084;
    const [host, other, client] = [swarm.host(1), swarm.host(2), swarm.client()];
    const [first, second, six] = ["192.168.99.160", "192.168.99.161", "fd00:77::1"];
    await host.execOk(["ip", "link", "add", "edge", "type", "bridge"]);
    await host.execOk(["ip", "link", "set", "edge", "up"]);
    await host.execOk(["ip", "addr", "add", `${first}/32`, "dev", "edge"]);
    await host.execOk(["ip", "addr", "add", `${six}/128`, "dev", "edge"]);
    await publish(EDGE, `weft.publish.address.${EDGE}=edge`);
    const becomes = (address: string, wanted: string) =>
      until(async () => (await answer(client, address, EDGE)) === wanted, {
        what: `${address}:${EDGE} to be ${wanted}`,
      });
    await becomes(first, client.ip);
    for (const { ip } of [host, other]) {
      assert.equal(await answer(client, ip, EDGE), "ECONNREFUSED");
    }
    const isServed6 = async () => (await answer(host, six, EDGE)) !== "ECONNREFUSED";
    await until(isServed6, { what: "the interface's IPv6 address to be answered" });
    const message = ["node", "inspect", "--format", "{{.Status.Message}}", "n2"];
    const isReported = async () =>
      (await swarm.docker(...message)).includes(`port ${EDGE}/tcp: no interface edge`);
    await until(isReported, { what: "the other node to report that it has no such interface" });
    const { stdout } = await weft(swarm.manager, "mesh");
    assert.match(stdout, /: port 8084\/tcp: no interface edge on n2$/m);
    await host.execOk(["ip", "addr", "add", `${second}/32`, "dev", "edge"]);
    await host.execOk(["ip", "addr", "del", `${first}/32`, "dev", "edge"]);
    await becomes(second, client.ip);
    await host.execOk(["ip", "link", "del", "edge"]);
    const isGone = async () => (await answer(host, host.ip, EDGE)) === "ECONNREFUSED";
    await until(isGone, { what: "the port to be refused everywhere" });
  });

  it("is answered at the LAN's interface beside the host's own resolver, whichever starts first", async () => {
    const [host, client] = [swarm.host(1), swarm.client()];
    const resolver = () => host.execOk([process.execPath, STUB_RESOLVER, "/run/published"]);
    const listeners = () => host.execOk(["ss", "-Hlntu", "sport = :53"]);
    const first = resolver();
    await until(async () => /^tcp /m.test(await listeners()), { what: "the resolver to listen" });
    const ports = ["53:80", "53:80/udp"].flatMap((port) => ["--publish-add", port]);
    const label = ["--label-add", "weft.publish.address.53=eth0"];
    await swarm.docker("service", "update", "--detach", ...ports, ...label, "web");
    for (const [address, own] of [
      [host.ip, client.ip],
      [host.ipv6, client.ipv6],
    ] as const) {
      await until(async () => (await answer(client, address, 53)) === own, {
        what: `port 53 to be answered at ${address}`,
      });
    }
    assert.match(await listeners(), new RegExp(`^udp .* ${host.ip}:53 `, "m"));
    await host.execOk(["touch", "/run/published"]);
    assert.deepEqual([await first, await resolver()], ["stub stub\n", "stub stub\n"]);
  });

  it("follows a change of its labels without replacing a task", async () => {
    const before = (await swarm.running("web")).map(({ id }) => id);
    const outsider = swarm.lab.client(2);
    const [host] = swarm.hosts;
    assert.ok(host);
    const address = `weft.publish.address.${OPEN}=${host.ip}`;
    const update = ["service", "update", "--detach", "--label-add"];
    await swarm.docker(...update, address, "--label-rm", `weft.publish.allow.${OPEN}`, "web");
    const isOpen = async () => (await answer(outsider, host.ip, OPEN)) === outsider.ip;
    await until(isOpen, { what: "the port to be open" });
    const other = swarm.host(2);
    await until(async () => (await answer(outsider, other.ip, OPEN)) === "ECONNREFUSED", {
      what: "the port to be answered at one address alone",
    });
    assert.deepEqual(
      (await swarm.running("web")).map(({ id }) => id),
      before,
    );
  });

  it("is refused when a label is ambiguous", async () => {
    const create = ["service", "create", "--label"];
    assert.match(
      await swarm.refused(...create, "weft.publish.allow.80=eth0", "nginx"),
      /label weft\.publish\.allow\.80: "eth0" is neither an address nor a network/,
    );
    assert.match(
      await swarm.refused(...create, "weft.publish.alow=10.0.0.0/8", "nginx"),
      /alow has no effect: write weft\.publish\.allow/,
    );
  });

  it("is answered at a node's default addresses if its service has no label", async () => {
    const [client, bound] = [swarm.client(), swarm.host(2)];
    const chosen = "192.168.99.150";
    await bound.execOk(["ip", "addr", "add", `${chosen}/24`, "dev", "eth0"]);
    await bound.stopDaemon();
    await bound.startDaemon({ flags: ["--publish-default-address", chosen] });
    const becomes = (address: string, wanted: string, from = client) =>
      until(async () => (await answer(from, address, PLAIN)) === wanted, {
        what: `${address}:${PLAIN} to be ${wanted}`,
      });
    await becomes(bound.ip, "ECONNREFUSED");
    await becomes("127.0.0.1", "ECONNREFUSED", bound);
    await becomes(chosen, client.ip);
    await becomes(swarm.host(1).ip, client.ip);
    // A restarted daemon applies its last mesh before it has a session.
    const shown = /^n2 answers only at its addresses in 192\.168\.99\.150,/m;
    const isShown = async () => shown.test((await weft(swarm.manager, "mesh")).stdout);
    await until(isShown, { what: "weft mesh to show the node's addresses" });
    const dig = ["dig", "+short", "-p", "9353", "@127.0.0.1", "plain.weft", "A"];
    const named = async () =>
      (await swarm.manager.exec(dig)).stdout.split("\n").toSorted().join(" ");
    const wanted = ["", swarm.manager.ip, chosen].toSorted().join(" ");
    await until(async () => (await named()) === wanted, { what: `${wanted} to be listed` });
    const everywhere = `weft.publish.address.${PLAIN}=0.0.0.0/0`;
    await swarm.docker("service", "update", "--detach", "--label-add", everywhere, "plain");
    await becomes(bound.ip, client.ip);
  });

  it("does not cause repeated log messages", () => {
    for (const host of swarm.hosts) {
      const expected = host
        .daemonLog()
        .split("\n")
        .filter((line) => /level=(warn|error)/.test(line));
      const messages = Map.groupBy(expected, (line) => /msg="[^"]*"/.exec(line)?.[0]);
      for (const [message, lines] of messages) {
        assert.ok(
          lines.length <= REPEATS_MAX,
          `${host.name} logged ${message} ${lines.length} times`,
        );
      }
    }
  });

  /** Publishes another port of the same tasks with these labels. */
  async function publish(port: number, ...labels: readonly string[]): Promise<void> {
    const added = labels.flatMap((label) => ["--label-add", label]);
    const update = ["service", "update", "--detach", "--publish-add", `${port}:80`];
    await swarm.docker(...update, ...added, "web");
  }

  /** The client's address as the task sees it, or the reason of the failure. */
  async function answer(
    from: Parameters<typeof probe>[0],
    address: string,
    port: number,
  ): Promise<string> {
    const [result] = await probe(from, [{ kind: "http", address, port }]);
    return result?.error ?? result?.client ?? "";
  }
});

/** A host's address on the second network. */
function dataPathOf(host: Host): string {
  return host.ip.replace(/.*\./, "10.7.0.");
}

/** Blocks the tunnel on the hosts' main network, and counts its packets on the second one. */
const PATHS = `table inet paths {
  chain c {
    type filter hook prerouting priority -400;
    iifname eth0 udp dport 4789 drop
    iifname eth1 udp dport 4789 counter
  }
}
`;
