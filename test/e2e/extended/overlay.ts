/**
 * Overlay networks on two hosts: services reach each other by address, name and virtual IP, an update loses no
 * request, and networks with the same subnet are separate. The tests share their services and build on each
 * other. The last one loses a host.
 */
import assert from "node:assert/strict";
import { before, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { parseAnswer } from "../../../src/lab/images.ts";
import type { Place } from "../../../src/lab/place.ts";
import { until } from "../../../src/lab/until.ts";
import { bridgeName } from "../../../src/shared/mesh/overlay-links.ts";
import { unharmed } from "../../support/load.ts";
import { assertSpread, drawsToReach } from "../../support/random-spread.ts";
import type { RunningTask, Swarm } from "../../support/swarm.ts";

/** Two networks have this subnet. */
const SUBNET = ["--subnet", "10.77.0.0/24"];
/** A client's first instruction. It prints errors until it gets an answer. */
const ASK_AT_ONCE = "until wget -q -O - http://web/ 2>&1; do sleep 0.1; done; exec sleep 100000";
/** Enough time for a kept connection during an update under load on a busy machine. */
const LONG = ["--stop-grace-period", "3m"];
/** For a busy machine. The simulation checks the limit of 3 s. */
const NOTICED_MS = 30_000;
/** Half the time for which a busy task counts as starting. */
const NAMED_MS = 30_000;

/** Needs two hosts with nginx and busybox. One of them is off at the end. */
export function overlayNetworks(swarmOf: () => Swarm): void {
  let swarm: Swarm;
  /** One task of web on each host, in two networks, and a client for it in the first one. */
  let web: RunningTask[];
  let asking: RunningTask[];
  let clients: readonly Place[];

  before(async () => {
    swarm = swarmOf();
    await swarm.docker("network", "create", "-d", "overlay", ...SUBNET, "app");
    await swarm.docker(
      ...["network", "create", "-d", "overlay", "--ipv6", "--subnet", "10.78.0.0/24"],
      ...["--subnet", "fd00:78::/64", "--opt", "com.docker.network.driver.mtu=1300", "wide"],
    );
    const both = ["--network", "app", "--network", "wide"];
    web = await swarm.create("web", ...both, "--replicas", "2", ...LONG, "nginx");
    asking = await swarm.create(
      ...["client", "--network", "name=app,alias=also", "--mode", "global"],
      ...["--dns", swarm.manager.ip, "--dns-search", "fixed.test"],
      ...["busybox", "sh", "-c", ASK_AT_ONCE],
    );
    clients = await containersOf(asking);
    await swarm.meshApplied();
  });

  test("every task reaches every other one by its address, on any host", async () => {
    assert.equal(new Set(web.map(({ host }) => host.name)).size, 2, "one on each host");
    for (const { id } of web) {
      const address = await addressOf(swarm, id, "app");
      for (const client of clients) assert.equal(await served(client, address), address);
    }
  });

  test("a virtual IP reaches all tasks of its service, from each host and from its own tasks", async () => {
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    const addresses = await Promise.all(web.map(({ id }) => addressOf(swarm, id, "app")));
    for (const place of [...clients, ...(await containersOf(web))]) {
      assertSpread(await allServed(place, virtualIP, web.length), addresses, place.name);
    }
  });

  test("names of services, tasks and aliases resolve from a task's first instruction", async () => {
    for (const { host, containerID } of asking) {
      const logs = () => host.engineOk(["logs", containerID]);
      const answered = async () => /^task /m.test(await logs());
      await until(answered, { what: `a request by name on ${host.name}` });
      // The virtual IP may be ready a moment later than the name, so the request may need a retry.
      assert.doesNotMatch(await logs(), /bad address/);
    }
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    const addresses = await Promise.all(web.map(({ id }) => addressOf(swarm, id, "app")));
    const others = await Promise.all(asking.map(({ id }) => addressOf(swarm, id, "app")));
    const [first] = web;
    assert.ok(first);
    const name = `web.${first.json.Slot}.${first.id}`;
    const tasks = web.map(({ id, json }) => `web.${json.Slot}.${id}`);
    const own = await addressOf(swarm, first.id, "app");
    const reverse = own.split(".").toReversed().join(".");
    const rows: [string, string, readonly string[]][] = [
      ["web", "A", [virtualIP]],
      ["web.app", "A", [virtualIP]],
      ["tasks.web", "A", addresses],
      ["tasks.also", "A", others],
      [name, "A", [own]],
      [`${reverse}.in-addr.arpa`, "PTR", [`${name}.app.`]],
      ["web", "AAAA", []],
      ["_80._tcp.web", "SRV", ["0 1 80 web.app."]],
      ["_80._tcp.tasks.web", "SRV", tasks.map((task) => `0 1 80 ${task}.app.`)],
    ];
    for (const place of clients) {
      for (const [asked, type, expected] of rows) {
        const isResolved = async () => {
          const answer = (await named(place, asked, type)).toSorted();
          return answer.join(" ") === expected.toSorted().join(" ");
        };
        await until(isResolved, {
          what: `${place.name} to resolve ${asked} to ${expected.join(" ")}`,
        });
      }
    }
  });

  test("a task that does not listen yet has its name, for peers that look only once", async () => {
    // A busy task that publishes a port counts as starting for a minute.
    const busy = ["busybox", "sh", "-c", "while :; do :; done"];
    const options = ["--network", "app", "--publish", "7000", "--stop-signal", "SIGKILL"];
    await swarm.docker("service", "create", "--detach", "--name", "slow", ...options, ...busy);
    const [client] = clients;
    assert.ok(client);
    const isNamed = async () => (await named(client, "tasks.slow", "A")).length === 1;
    await until(isNamed, { what: "the starting task's address", timeoutMs: NAMED_MS });
    await swarm.docker("service", "rm", "slow");
  });

  test("external names are resolved by the servers that the user chose", async () => {
    const server = await swarm.manager.spawn([
      ...["dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"],
      ...[
        "--bind-interfaces",
        `--listen-address=${swarm.manager.ip}`,
        "--pid-file=",
        "--user=root",
      ],
      "--address=/fixed.test/192.0.2.53",
    ]);
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    for (const [index, place] of clients.entries()) {
      const isResolved = async () =>
        (await named(place, "a.fixed.test", "A")).join() === "192.0.2.53";
      await until(isResolved, { what: "the user's own server to get the question" });
      assert.deepEqual(await named(place, "web", "A"), [virtualIP]);
      // Resolved as by a program in the container, with the Engine's resolv.conf.
      const { host, containerID } = asking[index] as RunningTask;
      const inspect = ["inspect", "--format", "{{.ResolvConfPath}}", containerID];
      const path = (await host.engineOk(inspect)).trim();
      const resolved = async (name: string) => {
        const script = 'mount --bind "$1" /etc/resolv.conf && exec getent ahostsv4 "$2"';
        const argv = ["unshare", "--mount", "sh", "-c", script, "sh", path, name];
        return (await place.exec(argv)).stdout.split(" ")[0];
      };
      assert.equal(await resolved("web"), virtualIP);
      assert.equal(await resolved("a"), "192.0.2.53", "by the user's search domain");
    }
    await server.end("SIGTERM");
  });

  test("a network may have IPv6 and its own MTU, and a task may be on several", async () => {
    const addresses = await Promise.all(web.map(({ id }) => addressesOf(swarm, id, "wide")));
    const inWide = addresses.map(([, address = ""]) => address);
    const virtualIPOfClients = await virtualIPOf(swarm, "client", "app");
    for (const place of await containersOf(web)) {
      for (const address of inWide) assert.equal(await served(place, `[${address}]`), address);
      const listed = async () =>
        (await named(place, "tasks.web.wide", "AAAA")).toSorted().join() ===
        inWide.toSorted().join();
      await until(listed, { what: `${place.name} to resolve all tasks over IPv6` });
      const [virtualIP = ""] = await named(place, "web.wide", "AAAA");
      assert.match(virtualIP, /^fd00:78::/);
      assert.ok(inWide.includes(await served(place, `[${virtualIP}]`)));
      assert.deepEqual(await named(place, "client", "A"), [virtualIPOfClients]);
      const { stdout } = await place.exec(["ip", "-o", "link", "show", "type", "veth"]);
      assert.equal([...stdout.matchAll(/mtu 1300/g)].length, 1);
    }
    const [outsider] = clients;
    assert.ok(outsider);
    const ofApp = await Promise.all(web.map(({ id }) => addressOf(swarm, id, "app")));
    const seen = await named(outsider, "tasks.web", "A");
    assert.deepEqual(seen.toSorted(), ofApp.toSorted(), "by a task that is only on one of them");
  });

  test("networks with the same subnet are separate, and an internal one has no way out", async () => {
    await swarm.docker("network", "create", "-d", "overlay", "--internal", ...SUBNET, "shut");
    const own = await swarm.create("own", "--network", "shut", "--mode", "global", "nginx");
    const [inApp, inShut] = await Promise.all([whereabouts(web, "app"), whereabouts(own, "shut")]);
    const addresses = inApp.map(({ address }) => address).toSorted();
    assert.deepEqual(inShut.map(({ address }) => address).toSorted(), addresses);
    for (const tasks of [inApp, inShut]) {
      for (const { place } of tasks) {
        for (const { address, name } of tasks)
          assert.equal((await answerAt(place, address)).task, name);
      }
    }
    const leadsOut = async ({ place }: { place: Place }) =>
      (await place.exec(["ip", "route", "get", swarm.client().ip])).code === 0;
    assert.deepEqual(await Promise.all(inApp.map(leadsOut)), [true, true]);
    assert.deepEqual(await Promise.all(inShut.map(leadsOut)), [false, false]);
    const vni = '--format={{index .Options "com.docker.network.driver.overlay.vxlanid_list"}}';
    const bridge = bridgeName(Number(await swarm.docker("network", "inspect", vni, "shut")));
    const hasBridge = async (host: Host) =>
      (await host.exec(["ip", "link", "show", bridge])).code === 0;
    for (const host of swarm.hosts) assert.ok(await hasBridge(host), `${bridge} on ${host.name}`);
    await swarm.remove("own");
    await swarm.removeNetwork("shut");
    for (const host of swarm.hosts) {
      await until(async () => !(await hasBridge(host)), {
        what: `the network's bridge to be gone from ${host.name}`,
      });
    }
  });

  test("a client that has just resolved a virtual IP is served, although the service has none any more", async () => {
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    const setMode = (mode: string) =>
      swarm.docker("service", "update", "--detach", "--endpoint-mode", mode, "web");
    await setMode("dnsrr");
    for (const client of clients) {
      const isNamed = async () => (await named(client, "web", "A")).length === web.length;
      await until(isNamed, { what: `${client.name} to resolve all tasks` });
      assert.notEqual(await served(client, virtualIP), "");
    }
    await setMode("vip");
    for (const client of clients) {
      const isNamed = async () =>
        (await named(client, "web", "A")).join() === (await virtualIPOf(swarm, "web", "app"));
      await until(isNamed, { what: `${client.name} to resolve the new virtual IP` });
    }
  });

  test("a service without tasks refuses at once", async () => {
    const create = ["service", "create", "--detach", "--name", "none"];
    await swarm.docker(...create, "--network", "app", "--replicas", "0", "nginx");
    const virtualIP = await until(() => virtualIPOf(swarm, "none", "app"), {
      what: "a virtual IP",
    });
    const [client] = clients;
    assert.ok(client);
    const refused = async () =>
      (await client.exec(["curl", "-sS", `http://${virtualIP}/`])).code === 7;
    await until(refused, { what: "the virtual IP to be refused" });
  });

  test("a killed daemon costs no task, connection or name in an overlay network", async () => {
    const host = swarm.host(2);
    const [here, there] = [clientOn(swarm.manager), clientOn(host)];
    const task = web.find((each) => each.host === host);
    assert.ok(task);
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    // Some five seconds, which is longer than the cluster waits for a silent node.
    const slow = ["-r", "0-299999", "-o", "/dev/null", "-w", "%{size_download}"];
    const address = await addressOf(swarm, task.id, "app");
    const fetched = here.exec(["curl", "-sS", "-m", "60", ...slow, `http://${address}/slow`]);
    await host.killDaemon("SIGKILL");
    assert.deepEqual(await named(there, "web", "A"), [virtualIP]);
    const state = async () => (await swarm.node(host.name)).Status.State;
    await until(async () => (await state()) === "unknown", {
      what: `${host.name} to be suspected`,
    });
    const { code, stdout, stderr } = await fetched;
    assert.deepEqual([code, stdout, stderr], [0, "300000", ""]);
    assert.equal(await state(), "unknown", "its host answers for its tasks");
    // The keeper, which answers names without the daemon, may be killed too.
    const keepers = await host.execOk(["pgrep", "-f", "main.ts keeper|main.js keeper"]);
    await host.execOk(["kill", "-9", keepers.split("\n")[0] ?? ""]);
    await host.startDaemon();
    const again = async () => (await named(there, "web", "A")).join() === virtualIP;
    await until(again, { what: "names after the keeper's death" });
    await until(async () => (await state()) === "ready", { what: `${host.name} to be ready` });
    const ids = (tasks: readonly RunningTask[]) => tasks.map(({ id }) => id).toSorted();
    assert.deepEqual(ids(await swarm.converged("web")), ids(web));
  });

  test("an update loses no request", async () => {
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    const update = async () => {
      const order = ["--update-order", "start-first", "--update-parallelism", "1"];
      await swarm.docker("service", "update", "--detach", "--force", ...order, "web");
      const old = new Set(web.map(({ id }) => id));
      const renewed = async () => {
        const tasks = await swarm.running("web");
        return tasks.length === 2 && tasks.every(({ id }) => !old.has(id));
      };
      await until(renewed, { what: "two new tasks" });
    };
    await unharmed(clients, [`http://${virtualIP}/`], update, { pauseMs: 100 });
    assert.equal(await virtualIPOf(swarm, "web", "app"), virtualIP, "it is the service's for life");
    web = await swarm.converged("web");
  });

  test("virtual IPs avoid the tasks of a dead host, which run elsewhere", async (t) => {
    const virtualIP = await virtualIPOf(swarm, "web", "app");
    const client = clientOn(swarm.manager);
    // An update may leave both tasks on one host. Then the third is on the other.
    await swarm.docker("service", "scale", "--detach", "web=3");
    const task = (await swarm.converged("web")).find(({ host }) => host !== swarm.manager);
    assert.ok(task);
    const dead = task.host;
    const lost = await addressOf(swarm, task.id, "app");
    const crashedAt = performance.now();
    const since = () => Math.round(performance.now() - crashedAt);
    await dead.crash();
    const isNamed = async () => (await named(client, "tasks.web", "A")).includes(lost);
    await until(async () => !(await isNamed()), { what: "the name of the dead host's task to go" });
    const unnamed = since();
    const met = await until(() => allServed(client, virtualIP, 3), { what: "only living tasks" });
    assert.ok(!met.includes(lost));
    const forgotten = since();
    const moved = async () => {
      const tasks = await swarm.running("web");
      return tasks.length === 3 && tasks.every(({ host }) => host !== dead);
    };
    await until(moved, { what: "three tasks on the other host" });
    t.diagnostic(`unnamed after ${unnamed} ms, forgotten ${forgotten}, elsewhere ${since()}`);
    assert.ok(forgotten <= NOTICED_MS);
  });

  function clientOn(host: Host): Place {
    const place = clients[asking.findIndex((task) => task.host === host)];
    assert.ok(place);
    return place;
  }

  /** Where the tasks are, with their address in a network and the name in their answers. */
  function whereabouts(tasks: readonly RunningTask[], network: string) {
    return Promise.all(
      tasks.map(async ({ id, host, containerID }) => ({
        address: await addressOf(swarm, id, network),
        place: await host.container(containerID),
        name: containerID.slice(0, 12),
      })),
    );
  }
}

async function containersOf(tasks: readonly RunningTask[]): Promise<readonly Place[]> {
  return await Promise.all(tasks.map(({ host, containerID }) => host.container(containerID)));
}

/** The answer of a container's resolver. */
async function named(place: Place, name: string, type: string): Promise<readonly string[]> {
  const question = ["+short", "+time=2", "+tries=10", "@127.0.0.11", type, name];
  const { code, stdout } = await place.exec(["dig", ...question]);
  assert.equal(code, 0, `${place.name} asks for ${name}: ${stdout}`);
  // dig reports each repeated question in a comment.
  return stdout.split("\n").filter((line) => line !== "" && !line.startsWith(";"));
}

async function answerAt(place: Place, address: string) {
  return parseAnswer((await ask(place, address)).stdout);
}

/** The address of the server that answered. */
async function served(place: Place, address: string): Promise<string> {
  return /^server (.*)$/m.exec((await ask(place, address)).stdout)?.[1] ?? "";
}

/** The servers' addresses in the answers to enough new connections to reach so many tasks. */
async function allServed(place: Place, address: string, tasks: number): Promise<readonly string[]> {
  const asked = await ask(place, address, `?[1-${drawsToReach(tasks)}]`);
  return Array.from(asked.stdout.matchAll(/^server (.*)$/gm), ([, at = ""]) => at);
}

async function ask(place: Place, address: string, query = "") {
  const url = `http://${address}/${query}`;
  const asked = await place.exec(["curl", "-sS", "-m", "20", "-H", "Connection: close", url]);
  assert.equal(asked.code, 0, `${place.name} asks ${address}: ${asked.stderr}`);
  return asked;
}

interface AttachmentJson {
  readonly Network: { readonly Spec: { readonly Name: string } };
  readonly Addresses: readonly string[];
}

/** A task's address in a network. */
async function addressOf(swarm: Swarm, taskID: string, network: string): Promise<string> {
  return (await addressesOf(swarm, taskID, network))[0] ?? "";
}

/** A task's addresses in a network, without prefix length. */
async function addressesOf(
  swarm: Swarm,
  taskID: string,
  network: string,
): Promise<readonly string[]> {
  const task = (await swarm.api(`/tasks/${taskID}`)) as {
    NetworksAttachments: readonly AttachmentJson[];
  };
  const attachment = task.NetworksAttachments.find(({ Network }) => Network.Spec.Name === network);
  return (attachment?.Addresses ?? []).map((address) => address.split("/")[0] ?? "");
}

/** A service's virtual IP in a network, without prefix length. */
async function virtualIPOf(swarm: Swarm, service: string, network: string): Promise<string> {
  const { Id } = (await swarm.api(`/networks/${network}`)) as { Id: string };
  const { Endpoint } = (await swarm.api(`/services/${service}`)) as {
    Endpoint: { VirtualIPs?: readonly { NetworkID: string; Addr: string }[] };
  };
  const found = Endpoint.VirtualIPs?.find(({ NetworkID }) => NetworkID === Id);
  return found?.Addr.split("/")[0] ?? "";
}
