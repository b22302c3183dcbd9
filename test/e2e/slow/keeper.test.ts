/** The keeper with a real Docker Engine on a lab host. */

import assert from "node:assert/strict";
import { after, afterEach, before, describe, test } from "node:test";
import { dnsQuery } from "../../../src/lab/dns-query.ts";
import type { Host } from "../../../src/lab/host.ts";
import { httpGet, tryGet, untilAnswered } from "../../../src/lab/http-get.ts";
import { parseAnswer } from "../../../src/lab/images.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { STALLED_MS } from "../../../src/node/keeper/plugin/last-bytes.ts";
import { OPEN_GATE } from "../../../src/shared/mesh/gate.ts";
import { withoutPluginWaits } from "../../support/plugin-waits.ts";
import { KeeperHost } from "./keeper-host.ts";

const skip = (await labUnavailable()) ?? false;

const SUBNET = ["--subnet", "10.255.0.0/16"];
const at = (address: string, network = "ingress") => ["--network", network, "--ip", address];

/** Each test leaves only the keeper and its network `ingress` for the next one. */
describe("the keeper beside an Engine", { skip }, () => {
  let lab: Lab;
  let host: Host;
  let keeper: KeeperHost;
  before(async () => {
    const images = ["busybox", "nginx", "dns-cache"] as const;
    lab = await Lab.create({ hosts: 1, images, ipv6: true });
    host = lab.host(1);
    keeper = new KeeperHost(host);
    await keeper.start();
    await keeper.createNetwork("ingress", ...SUBNET);
  });
  after(() => lab?.[Symbol.asyncDispose]());
  afterEach(async () => {
    const containers = (await host.engineOk(["ps", "-aq"])).split(/\s+/).filter(Boolean);
    if (containers.length > 0) await host.engineOk(["rm", "-f", ...containers]);
    await keeper.client.reservePorts([]);
  });

  test("a container on Weft's network has its address from its first instruction to its end", async () => {
    for (let number = 1; number <= 3; number++) {
      const ping = ["busybox", "ping", "-c", "1", "-W", "10", host.ip];
      await host.engineOk(["run", "--rm", ...at(`10.255.1.${number}`), ...ping]);
    }

    const id = (
      await host.engineOk(["run", "-d", "--name", "web", ...at("10.255.0.5"), "nginx"])
    ).trim();
    await untilAnswered(host, "http://10.255.0.5/");
    const answer = parseAnswer((await httpGet(host, "http://10.255.0.5/")).body);
    assert.equal(answer.task, id.slice(0, 12));
    assert.equal(answer.client, host.ip, "the host reaches its tasks from an address of its own");
    const format = "{{json .NetworkSettings.Networks.ingress}}";
    assert.partialDeepStrictEqual(await host.engineJson(["inspect", "--format", format, "web"]), {
      IPAddress: "10.255.0.5",
      Gateway: "169.254.1.1",
      MacAddress: "02:42:0a:ff:00:05",
    });

    const { endpoints } = await keeper.client.status();
    const link = endpoints[0]?.link ?? "";
    const abort = new AbortController();
    const events = keeper.client.events(abort.signal);
    assert.equal((await events.next()).value?.kind, "ports");
    assert.deepEqual((await events.next()).value, { kind: "endpoints", endpoints });
    assert.partialDeepStrictEqual(endpoints, [{ address: "10.255.0.5", state: "joined" }]);
    assert.deepEqual(await keeper.links(), [link]);
    const way = `10.255.0.5 via 10.255.0.5 dev ${link} onlink`;
    assert.equal(await keeper.route("10.255.0.5"), way);
    const sysctls = ["rp_filter", "route_localnet"].map((name) => `net.ipv4.conf.${link}.${name}`);
    assert.equal(await host.execOk(["sysctl", "-n", ...sysctls]), "2\n1\n");
    assert.equal(await host.execOk(["sysctl", "-n", "net.ipv4.conf.all.route_localnet"]), "0\n");
    const show = await host.execOk(["ip", "addr", "show", "dev", link]);
    assert.match(show, /mtu 1450 /);
    assert.match(show, /link\/ether 02:43:0a:ff:00:05 /);
    assert.match(show, /inet 169\.254\.1\.1\/32 scope link/);

    await host.engineOk(["rm", "-f", "web"]);
    const left = { kind: "endpoints", endpoints: [{ address: "10.255.0.5", state: "created" }] };
    assert.partialDeepStrictEqual((await events.next()).value, left);
    assert.deepEqual((await events.next()).value, { kind: "endpoints", endpoints: [] });
    abort.abort();
    assert.deepEqual(await keeper.links(), []);
    assert.equal(await keeper.route("10.255.0.5"), "");
    assert.deepEqual((await keeper.client.status()).endpoints, []);
  });

  test("a container whose stop was announced keeps its link while a client lacks its last bytes", async () => {
    // The host drops the acknowledgements, so the bytes stay undelivered until the keeper's limit.
    const program = "trap 'echo last bytes; exit' TERM; echo first; sleep 1000 & wait";
    const listen = ["nc", "-l", "-p", "80", "-e", "sh", "-c", program];
    await host.engineOk(["run", "-d", "--name", "last", ...at("10.255.0.5"), "busybox", ...listen]);
    const read = "until exec 3</dev/tcp/10.255.0.5/80; do sleep 0.1; done; cat <&3";
    const client = await host.spawn(["bash", "-c", read]);
    await until(() => client.output().includes("first"), { what: "the connection" });
    const rule = ["OUTPUT", "-d", "10.255.0.5", "-j", "DROP"];
    await host.execOk(["iptables", "-I", ...rule]);
    const key = await host.engineOk(["inspect", "-f", "{{.NetworkSettings.SandboxKey}}", "last"]);
    await keeper.client.expectStop(key.trim());
    const startedAt = performance.now();
    await host.engineOk(["stop", "last"]);
    const tookMs = performance.now() - startedAt;
    await host.execOk(["iptables", "-D", ...rule]);
    await until(() => client.output().includes("last bytes"), { what: "the last bytes" });
    await client.end();
    assert.ok(tookMs >= STALLED_MS, `the link was gone after ${tookMs} ms`);
    assert.deepEqual(await keeper.links(), []);
  });

  test("networks may have overlapping subnets and their own MTU, and a container may be on two", async () => {
    await keeper.createNetwork("other", ...SUBNET, "-o", "com.docker.network.driver.mtu=1300");
    const run = ["run", "-d", "--name", "both", ...at("10.255.0.5"), "busybox", "sleep", "1000"];
    await host.engineOk(run);
    await host.engineOk(["network", "connect", "--ip", "10.255.0.6", "other", "both"]);
    const inside = await host.container("both");
    const routes = (await inside.exec(["ip", "route"])).stdout;
    assert.match(routes, /^default via 169\.254\.1\.1 dev eth0/m);
    // gluetun's kill switch admits clients only to the destinations of such routes.
    assert.match(routes, /^10\.255\.0\.5 dev eth0 scope link/m);
    assert.match(routes, /^10\.255\.0\.6 dev eth1 scope link/m);
    const links = (await inside.exec(["ip", "-o", "link"])).stdout;
    assert.match(links, /eth0@.* mtu 1450 /);
    assert.match(links, /eth1@.* mtu 1300 /);
    await host.engineOk(["network", "disconnect", "other", "both"]);
    assert.equal((await keeper.links()).length, 1);
    await host.execOk(["busybox", "ping", "-c", "1", "-W", "10", "10.255.0.5"]);
    // Connected later, because the Engine refuses two gateways at the start.
    await host.engineOk(["network", "connect", "--ip", "10.255.0.6", "other", "both"]);
    await host.engineOk(["restart", "-t", "0", "both"]);
    await host.engineOk(["rm", "-f", "both"]);
    await host.engineOk(["network", "rm", "other"]);
  });

  test("containers of one overlay network share a LAN, and no other container reaches it", async () => {
    const ipv6 = ["--ipv6", "--subnet", "fd00:1::/64"];
    await keeper.createOverlay("one", 4097, "--subnet", "10.0.1.0/24", ...ipv6);
    const narrow = ["-o", "com.docker.network.driver.mtu=1200"];
    await keeper.createOverlay("two", 4098, "--subnet", "10.0.1.0/24", ...narrow);
    await keeper.createOverlay(
      "shut",
      4099,
      "--subnet",
      "10.0.3.0/24",
      "--internal",
      ...narrow,
      ...ipv6,
    );
    const run = async (name: string, ...network: string[]) => {
      await host.engineOk(["run", "-d", "--name", name, ...network, "busybox", "sleep", "1000"]);
      return await host.container(name);
    };
    const a = await run("first", ...at("10.0.1.5", "one"), "--ip6", "fd00:1::5");
    await run("second", ...at("10.0.1.6", "one"), "--ip6", "fd00:1::6");
    const other = await run("other", ...at("10.0.1.6", "two"));
    const shut = await run("shut", ...at("10.0.3.5", "shut"), "--ip6", "fd00:1::5");
    const reaches = async (from: typeof a, address: string, seconds = 10) =>
      (await from.exec(["ping", "-c", "1", "-W", `${seconds}`, address])).code === 0;

    // The datapath adds this rule, because frames on a bridge pass the Engine's FORWARD chain.
    await host.execOk(["iptables", "-I", "DOCKER-USER", "-i", "wb+", "-o", "wb+", "-j", "ACCEPT"]);
    assert.ok(await reaches(a, "10.0.1.6"));
    assert.ok(await reaches(a, "fd00:1::6"));
    assert.ok(await reaches(a, host.ip), "the Engine's own bridge is the way out");
    assert.match((await a.exec(["ip", "-o", "link"])).stdout, /eth0@.* mtu 1450 /);
    const narrowLinks = (await shut.exec(["ip", "-o", "link"])).stdout;
    assert.match(narrowLinks, /eth0@.* mtu 1280 /, "IPv6 needs more than the network's MTU");
    assert.match((await other.exec(["ip", "-o", "link"])).stdout, /eth0@.* mtu 1200 /);
    assert.match((await a.exec(["ip", "-o", "addr"])).stdout, /inet 10\.0\.1\.5\/24 /);
    assert.match((await a.exec(["ip", "route"])).stdout, /^default via .* dev eth1/m);
    assert.equal(await reaches(other, "10.0.1.5", 1), false, "the same subnet, another network");
    assert.equal(await reaches(shut, host.ip, 1), false, "an internal network has no way out");
    assert.equal((await shut.exec(["ip", "route", "show", "default"])).stdout, "");

    // On the mesh's network too, the container uses that as its way out, and the Engine adds none.
    await run("both", ...at("10.255.0.5"));
    await host.engineOk(["network", "connect", "--ip", "10.0.1.7", "two", "both"]);
    await host.engineOk(["restart", "-t", "0", "both"]);
    const both = await host.container("both");
    assert.match((await both.exec(["ip", "route"])).stdout, /^default via 169\.254\.1\.1 /m);
    assert.doesNotMatch((await both.exec(["ip", "-o", "addr"])).stdout, /eth2/);
    assert.ok(await reaches(both, "10.0.1.6"));

    const bridges = await host.execOk(["ip", "-o", "addr", "show"]);
    assert.doesNotMatch(bridges, /wb00/, "the host has no address in an overlay network");
    const { endpoints } = await keeper.client.status();
    assert.partialDeepStrictEqual(
      endpoints.find(({ address }) => address === "10.0.1.5"),
      { vni: 4097, addressIPv6: "fd00:1::5", state: "joined" },
    );
    await host.engineOk(["rm", "-f", "first", "second", "other", "shut", "both"]);
    assert.deepEqual(await keeper.links(), []);
  });

  test("invalid requests are refused with a clear reason", async () => {
    const refusals: readonly (readonly [string[], RegExp])[] = [
      [["run", "--rm", "--network", "ingress", "busybox", "true"], /managers assign the addresses/],
      [["network", "create", "-d", "weft", "x"], /--ipam-driver weft/],
      [["network", "create", "-d", "weft", "--ipam-driver", "weft", "x"], /--subnet/],
    ];
    for (const [args, message] of refusals) {
      const { code, stderr } = await host.engine(args);
      assert.notEqual(code, 0);
      assert.match(stderr, message);
    }
    const second = await host.exec(keeper.argv);
    assert.notEqual(second.code, 0);
    assert.match(second.stderr, /a keeper runs in this network namespace already/);
  });

  test("a port in use by another process stays with it, and is reserved when it is free", async () => {
    const busy = { state: "busy", reason: "address already in use" };
    const ports = [
      { protocol: "tcp", port: 8080 },
      { protocol: "udp", port: 8080 },
    ] as const;
    const listen = async (address: string) => {
      const program = ["busybox", "httpd", "-f", "-p", `${address}:8080`, "-h", "/etc"];
      const process = await host.spawn(program);
      const hostname = `http://${address}:8080/hostname`;
      await until(async () => (await tryGet(host, hostname)).status === 200, { what: "httpd" });
      const holds = await keeper.client.reservePorts(ports);
      const [tcp, udp] = ["tcp", "udp"].map((one) =>
        holds.find(({ protocol }) => protocol === one),
      );
      assert.partialDeepStrictEqual([tcp, udp], [busy, { state: "held" }]);
      await httpGet(host, hostname);
      return process;
    };
    for (const address of ["127.0.0.1", host.ip]) {
      const process = await listen(address);
      await process.end("SIGKILL");
      await keeper.client.reservePorts([]);
    }

    // At boot the keeper starts first, and must leave the port to its previous owner.
    const before = await listen("[::1]");
    await keeper.end("SIGKILL");
    await before.end("SIGKILL");
    await keeper.start();
    const process = await listen("[::1]");

    const abort = new AbortController();
    const seen = keeper.client.events(abort.signal)[Symbol.asyncIterator]();
    await seen.next();
    await seen.next();
    await process.end("SIGKILL");
    const change = await seen.next();
    abort.abort();
    assert.partialDeepStrictEqual(change.value, {
      kind: "ports",
      ports: [{ protocol: "udp" }, { protocol: "tcp", port: 8080, state: "held" }],
    });
    const taken = await host.exec(["busybox", "httpd", "-f", "-p", "[::1]:8080"]);
    assert.match(taken.stderr, /in use/);
  });

  test("IPv6 clients of a reserved port reach the same task as clients of 127.0.0.1", async () => {
    const client = lab.client();
    await host.engineOk(["run", "-d", ...at("10.255.0.5"), "nginx"]);
    const dns = (await host.engineOk(["run", "-d", ...at("10.255.0.6"), "dns-cache"])).trim();
    await untilAnswered(host, "http://10.255.0.5/");
    const isListening = async () => (await host.engine(["logs", dns])).stderr.includes("started");
    await until(isListening, { what: "the DNS server's start" });
    await keeper.client.reservePorts([
      { protocol: "tcp", port: 8080 },
      { protocol: "udp", port: 53 },
      { protocol: "tcp", port: 53 },
    ]);

    // Without a rule all clients are refused at once.
    for (const name of [host.ip, "127.0.0.1", "[::1]"]) {
      assert.equal((await tryGet(host, `http://${name}:8080/`)).failure, "refused", name);
    }
    await host.execOk(["nft", "-f", "-"], { stdin: OPEN_GATE });
    const sameClient = { localPort: 40_001 };
    const turnedAway = await tryGet(host, "http://127.0.0.1:8080/", sameClient);
    assert.equal(turnedAway.failure, "reset", turnedAway.detail);

    await host.execOk(["nft", "-f", "-"], { stdin: RULES });
    // Conntrack does not remember the earlier result.
    await httpGet(host, "http://127.0.0.1:8080/", sameClient);
    for (const [from, name] of [
      [host, "127.0.0.1"],
      [host, "[::1]"],
      [host, `[${host.ipv6}]`],
      [client, `[${host.ipv6}]`],
    ] as const) {
      await httpGet(from, `http://${name}:8080/`);
    }
    for (const protocol of ["udp", "tcp"] as const) {
      for (const [from, server] of [
        [host, "::1"],
        [client, host.ipv6],
      ] as const) {
        const asked = { server, protocol, name: "task.test", type: "TXT", times: 3 } as const;
        const answers = await dnsQuery(from, asked);
        assert.deepEqual(
          answers.map(({ records }) => records),
          [1, 2, 3].map(() => [dns.slice(0, 12)]),
        );
      }
    }

    // Every address of the host answers, also a new one, and sockets of removed addresses are closed.
    const second = host.ipv6.replace(/\d+$/, "aa");
    await host.addAddress(`${second}/64`);
    const ask = async (server: string) => {
      const [answer] = await dnsQuery(client, { server, name: "task.test", type: "TXT" });
      return answer?.records?.[0] === dns.slice(0, 12);
    };
    await until(() => ask(second), { what: `an answer from ${second}` });
    assert.ok(await ask(host.ipv6));
    await host.removeAddress(`${second}/64`);
    await until(
      async () => !(await host.execOk(["ss", "-Hlun", "sport = 53"])).includes(`[${second}]`),
      { what: "the socket of an address that is gone to go" },
    );
    assert.ok(await ask(host.ipv6));

    // The rule refuses, so the client is refused at once.
    await host.execOk(["nft", "-f", "-"], { stdin: REFUSE });
    assert.equal((await tryGet(host, "http://[::1]:8080/")).failure, "reset");
    await host.execOk(["nft", "delete", "table", "ip", "keepertest"]);
  });

  test("containers notice neither a killed keeper nor a restart of the Engine", async () => {
    await host.engineOk(["run", "-d", "--name", "web", ...at("10.255.0.5"), "nginx"]);
    const always = ["--name", "always", "--restart", "always", ...at("10.255.0.6")];
    await host.engineOk(["run", "-d", ...always, "nginx"]);
    await untilAnswered(host, "http://10.255.0.5/");
    await keeper.client.reservePorts([{ protocol: "tcp", port: 8080 }]);

    await keeper.end("SIGKILL");
    await httpGet(host, "http://10.255.0.5/");
    await keeper.start();
    const status = await keeper.client.status();
    assert.deepEqual(status.ports, [{ protocol: "tcp", port: 8080, state: "held" }]);
    assert.equal(status.endpoints.length, 2);
    await httpGet(host, "http://10.255.0.5/");
    await withoutPluginWaits(host, () => host.engineOk(["stop", "-t", "0", "web"]));
    assert.equal((await keeper.links()).length, 1);

    await withoutPluginWaits(host, () => host.restartEngine());
    await untilAnswered(host, "http://10.255.0.6/");
    assert.equal((await keeper.links()).length, 1);
    assert.deepEqual(
      (await keeper.client.status()).endpoints.map(({ address }) => address),
      ["10.255.0.6"],
    );
  });

  test("leftovers of a killed keeper are removed, and living containers are adopted", async () => {
    for (const [name, address] of [
      ["lives", "10.255.0.5"],
      ["lost", "10.255.0.6"],
    ] as const) {
      const run = ["run", "-d", "--name", name, ...at(address)];
      await host.engineOk([...run, "busybox", "sleep", "1000"]);
    }
    const { endpoints } = await keeper.client.status();
    const linkOf = (address: string) =>
      endpoints.find((each) => each.address === address)?.link ?? "";
    await keeper.end("SIGKILL");
    await host.execOk(["ip", "link", "delete", linkOf("10.255.0.6")]);
    const halfMade = ["wv0123456789ab", "type", "veth", "peer", "name", "wc0123456789ab"];
    await host.execOk(["ip", "link", "add", ...halfMade]);

    await keeper.start();
    assert.deepEqual(await keeper.links(), [linkOf("10.255.0.5")]);
    const left = (await keeper.client.status()).endpoints;
    assert.deepEqual(
      left.map(({ address, state }) => [address, state]),
      [["10.255.0.5", "joined"]],
    );

    // A keeper without its state must not remove a running container's network.
    await keeper.end("SIGKILL");
    await host.execOk(["rm", "/var/lib/weft/keeper/state.json"]);
    await keeper.start();
    await host.execOk(["busybox", "ping", "-c", "1", "-W", "10", "10.255.0.5"]);
    await host.engineOk(["rm", "-f", "lives", "lost"]);
    assert.deepEqual(await keeper.links(), []);
  });
});

test("from Engine 28 on, a container in an overlay network waits for a connected daemon", {
  skip,
}, async () => {
  await using lab = await Lab.create({
    hosts: 2,
    clients: 0,
    images: ["busybox"],
    engines: "mixed",
  });
  const check = async (host: Host) => {
    const keeper = new KeeperHost(host);
    await keeper.start();
    await keeper.createNetwork("ingress", ...SUBNET);
    await keeper.createOverlay("app", 4_097, "--subnet", "10.0.1.0/24");
    const run = (place: readonly string[]) =>
      host.engineOk(["run", "--rm", ...place, "busybox", "true"]);
    const waits = () => keeper.log().split("starts before it has its virtual IPs").length - 1;
    await run(at("10.0.1.5", "app"));
    // This reader is a daemon that confirms nothing, so each wait reaches its limit.
    const abort = new AbortController();
    await keeper.client.events(abort.signal).next();
    await run(at("10.255.0.5"));
    assert.equal(waits(), 0, host.name);
    await run(at("10.0.1.5", "app"));
    abort.abort();
    const version = await host.engineOk(["version", "--format={{.Server.Version}}"]);
    assert.equal(waits(), Number.parseInt(version, 10) >= 28 ? 1 : 0, version);
  };
  await Promise.all(lab.hosts.map(check));
});

/** Rules like those of the mesh. With them the keeper's gate is open. */
const RULES = `${OPEN_GATE}table ip keepertest {
  chain output {
    type nat hook output priority -100;
    ip daddr 127.0.0.1 tcp dport 8080 dnat to 10.255.0.5:80
    ip daddr 127.0.0.1 meta l4proto { tcp, udp } th dport 53 dnat to 10.255.0.6
  }
  chain postrouting {
    type nat hook postrouting priority 100;
    ip saddr 127.0.0.0/8 oifname "wv*" masquerade
  }
}
`;

const REFUSE = `table ip keepertest {
  chain refuse {
    type filter hook output priority -150;
    ip daddr 127.0.0.1 tcp dport 8080 reject with tcp reset
  }
}
`;
