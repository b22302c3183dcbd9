/**
 * All kinds of clients, through each node and address, over TCP and UDP, and the client address that the task
 * sees. One task runs on each host, so every client uses a local and a remote one. test/netns/datapath.test.ts
 * adds a third host, and tunnels over IPv6.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import type { Place } from "../../src/lab/place.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { type Probe, type ProbeResult, probe } from "../support/probing.ts";
import { type RunningTask, Swarm } from "../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;

/**
 * Published ports: of nginx on n1, of a DNS server on n2, of a server that listens only on IPv4, and of no task.
 */
const WEB = 8001;
const DNS = 5301;
const IPV4_ONLY = 5302;
const NONE = { web: 8000, dns: 5300 } as const;
/**
 * A SYN is repeated after one, three and seven seconds. A refusal within this time answered one of the first three.
 */
const AT_ONCE_MS = 6_500;
/** A datagram that was repeated must be refused within this time. */
const REFUSED_MS = 10_000;
/** A member may be masqueraded. Then the task sees its address in the mesh, or the entry node's. */
const MEMBER =
  /^(192\.168\.99\.10[01]|10\.255\.\d+\.\d+|172\.17\.\d+\.\d+|fd99::10[01]|fd[\da-f]{2}:[\da-f:]+)$/;

interface Client {
  readonly place: Place;
  /** The mesh's addresses that this client uses. */
  readonly entries: readonly string[];
  /** The addresses at which a task may see the client. */
  readonly seenAs: RegExp;
}

describe("the client matrix", { skip }, () => {
  let swarm: Swarm;
  let web: RunningTask;
  let dns: RunningTask;
  let lan: string[];
  let lan6: string[];

  before(async () => {
    swarm = await Swarm.create({
      hosts: 2,
      ipv6: true,
      images: ["nginx", "busybox", "dns-cache"],
      engines: "mixed",
    });
    lan = swarm.hosts.map(({ ip }) => ip);
    lan6 = swarm.hosts.map(({ ipv6 }) => ipv6);
    const on = (host: string) => ["--constraint", `node.hostname==${host}`];
    const neighbour = ["run", "-d", "--name", "neighbour", "busybox", "sleep", "100000"];
    const [[one], [two]] = await Promise.all([
      swarm.create("web", "-p", `${WEB}:80`, ...on("n1"), "nginx"),
      swarm.create("dns", "-p", `${DNS}:53`, "-p", `${DNS}:53/udp`, ...on("n2"), "dns-cache"),
      swarm.create(
        ...["none", "-p", `${NONE.web}:80`, "-p", `${NONE.dns}:53/udp`],
        ...["--replicas", "0", "nginx"],
      ),
      swarm.create(
        ...["ipv4-only", "-p", `${IPV4_ONLY}:53`, "--entrypoint", "/usr/sbin/dnsmasq", "dns-cache"],
        ...["--keep-in-foreground", "--user=root", "--pid-file=", "--no-resolv", "--no-hosts"],
        ...["--listen-address=0.0.0.0", "--bind-interfaces", "--address=/fixed.test/192.0.2.53"],
      ),
      ...swarm.hosts.map((host) => host.engineOk(neighbour)),
    ]);
    [web, dns] = [one as RunningTask, two as RunningTask];
    await swarm.meshApplied();
    await swarm.answering(WEB);
    await swarm.refusing(NONE.web);
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  const outside = (): Client => ({
    place: swarm.client(),
    entries: [...lan, ...lan6],
    seenAs: exactly(swarm.client().ip, swarm.client().ipv6),
  });
  const host = (place: Host): Client => ({
    place,
    entries: [...lan, ...lan6, "127.0.0.1", "::1", "172.17.0.1"],
    seenAs: MEMBER,
  });
  const bridged = async (on: Host): Promise<Client> => ({
    place: await on.container("neighbour"),
    entries: [...lan, "172.17.0.1"],
    seenAs: MEMBER,
  });
  const task = async ({ host: on, containerID }: RunningTask): Promise<Client> => ({
    place: await on.container(containerID),
    entries: [...lan, ...lan6],
    seenAs: MEMBER,
  });

  const clients: Readonly<Record<string, () => Client | Promise<Client>>> = {
    "a client outside": outside,
    "the web server's host": () => host(swarm.host(1)),
    "the DNS server's host": () => host(swarm.host(2)),
    "a bridge container on n1": () => bridged(swarm.host(1)),
    "a bridge container on n2": () => bridged(swarm.host(2)),
    "the web server itself": () => task(web),
    "the DNS server itself": () => task(dns),
  };

  for (const [name, makeClient] of Object.entries(clients)) {
    test(`${name} is answered through every node over TCP and UDP, and refused at once by ports without a task`, async (t) => {
      const client = await makeClient();
      const wrong = (await refusals(client)).filter((result) => !isRefused(result)).map(explain);
      // The question contains the client, the entry node and the protocol, which the server's log then shows.
      const question = (...words: readonly string[]) =>
        `${[name, ...words]
          .join(" ")
          .replaceAll(/[^a-z\d]+/gi, "-")
          .toLowerCase()}.fixed.test`;
      const probes = client.entries.flatMap((address): Probe[] => [
        { kind: "http", address, port: WEB },
        ...(["dns", "dns-tcp"] as const).map((kind) => {
          return { kind, address, port: DNS, name: question(address, kind) };
        }),
      ]);
      const results = await probe(client.place, probes);
      const answered = results.filter(({ error }) => error === undefined);
      wrong.push(...results.filter(({ error }) => error !== undefined).map(explain));
      const askers = await askersOf(answered.flatMap(({ probe: { name: asked } }) => asked ?? []));
      const seen = new Set<string>();
      for (const result of answered) {
        const { kind, name: asked = "" } = result.probe;
        const asker = kind === "http" ? result.client : (askers.get(asked) ?? "nobody");
        seen.add(asker);
        const isRight = kind !== "http" || result.task === web.containerID.slice(0, 12);
        if (!isRight || !client.seenAs.test(asker)) wrong.push(`${explain(result)}, as ${asker}`);
      }
      t.diagnostic(`seen as ${[...seen].join(", ")}`);
      assert.deepEqual(wrong, []);
    });
  }

  /**
   * Results of requests to ports without a task. They run one at a time, because a kernel limits the ICMP
   * messages to one address. A datagram without an answer is repeated once.
   */
  async function refusals({ place, entries }: Client): Promise<readonly ProbeResult[]> {
    const results = await probe(
      place,
      entries.flatMap((address): Probe[] => [
        { kind: "http", address, port: NONE.web },
        { kind: "dns", address, port: NONE.dns, timeoutMs: 1_000 },
      ]),
    );
    const isSilent = (result: ProbeResult) =>
      result.probe.kind === "dns" && result.error === "ETIMEDOUT";
    const silent = results
      .filter(isSilent)
      .map((result) => ({ ...result.probe, timeoutMs: REFUSED_MS }));
    const again = silent.length > 0 ? await probe(place, silent) : [];
    return [...results.filter((result) => !isSilent(result)), ...again];
  }

  /** The client address of each question in the DNS server's log, once all are logged. */
  async function askersOf(questions: readonly string[]): Promise<ReadonlyMap<string, string>> {
    const look = async () => {
      const { stdout, stderr } = await dns.host.engine(["logs", dns.containerID]);
      const lines = (stdout + stderr).matchAll(/query\[A\] (\S+) from (\S+)/g);
      const askers = new Map([...lines].map(([, name = "", asker = ""]) => [name, asker]));
      return questions.every((name) => askers.has(name)) && askers;
    };
    return await until(look, { what: "the DNS server's log" });
  }

  test("IPv6 clients reach a task that listens only on IPv4, and its status shows how", async () => {
    for (const address of [...lan, ...lan6]) {
      const question: Probe = { kind: "dns-tcp", address, port: IPV4_ONLY };
      const look = async () => (await probe(swarm.client(), [question]))[0]?.error === undefined;
      await until(look, { what: `${address} to answer` });
    }
    const isRelayed = async () => {
      const [running] = await swarm.running("ipv4-only");
      return running?.json.Status.Message?.includes("relayed");
    };
    await until(isRelayed, { what: "the status to say so" });
  });

  test("a new address of a node answers too", async () => {
    const address = "192.168.99.150";
    const n2 = swarm.host(2);
    await n2.addAddress(`${address}/24`);
    for (const client of [swarm.client(), swarm.host(1), n2]) {
      const look = async () =>
        (await probe(client, [{ kind: "http", address, port: WEB }]))[0]?.error === undefined;
      await until(look, { what: `${address} to answer ${client.name}` });
    }
    const [refused] = await probe(swarm.client(), [{ kind: "http", address, port: NONE.web }]);
    assert.equal(refused?.error, "ECONNREFUSED");
    await n2.removeAddress(`${address}/24`);
  });

  test("the tunnel uses the hosts' address family and leaves room for its headers", async () => {
    assert.deepEqual(await tunnelOf(web), [swarm.manager.ip, 1500 - 50, 1500 - 50]);
  });

  /** The manager's tunnel address, the tunnel's MTU, and a task's MTU. */
  async function tunnelOf({ host: on, containerID }: RunningTask) {
    const [{ mtu, linkinfo }] = JSON.parse(
      await swarm.manager.execOk(["ip", "-json", "-details", "link", "show", "weft0"]),
    );
    const { local, local6 } = linkinfo.info_data;
    return [local ?? local6, mtu, await mtuOf(await on.container(containerID))];
  }

  test("hosts that use only IPv6 between them serve both families, and tasks exchange full-size packets by name", async () => {
    await Promise.all(swarm.hosts.map((each) => each.dockerOk(["swarm", "leave", "--force"])));
    await swarm.form("IPv6");
    await swarm.docker("network", "create", "--driver", "overlay", "--ipv6", "app");
    const serve = "hostname > /index.html; exec httpd -f -p 80";
    const tasks = await swarm.create(
      ...["app", "--network", "app", "--mode", "global", "-p", `${WEB}:80`],
      ...["--stop-signal", "SIGKILL", "busybox", "sh", "-c", serve],
    );
    await swarm.meshApplied();
    await swarm.answering(WEB);
    const probes = [...lan, ...lan6].map(
      (address): Probe => ({ kind: "http", address, port: WEB }),
    );
    const results = await probe(swarm.client(), probes);
    assert.deepEqual(results.filter(({ error }) => error !== undefined).map(explain), []);
    const room = 1500 - 70;
    assert.deepEqual(await tunnelOf(tasks[0] as RunningTask), [swarm.manager.ipv6, room, room]);
    const addresses = (await Promise.all(tasks.map(({ id }) => addressesOf(id)))).flat();
    assert.equal(addresses.length, 4, "one of each family on each host");
    for (const { host: on, containerID } of tasks) {
      for (const name of ["app", "tasks.app"]) {
        const ask = ["exec", containerID, "wget", "-q", "-O", "-", `http://${name}/`];
        const isServed = async () => (await on.engine(ask)).code === 0;
        await until(isServed, { what: `${name} to answer a task on ${on.name}` });
      }
      const asker = await on.container(containerID);
      for (const address of addresses) {
        const size = `${room - (address.includes(":") ? 48 : 28)}`;
        const full = ["ping", "-c", "1", "-W", "20", "-M", "do", "-s", size, address];
        const pinged = await asker.exec(full);
        assert.equal(pinged.code, 0, `${on.name} to ${address}: ${pinged.stdout}`);
      }
    }
  });

  /** A task's addresses in its only overlay network, without prefix lengths. */
  async function addressesOf(taskID: string): Promise<readonly string[]> {
    const { NetworksAttachments } = (await swarm.api(`/tasks/${taskID}`)) as {
      NetworksAttachments: readonly {
        readonly Network: { readonly Spec: { readonly Name: string } };
        readonly Addresses: readonly string[];
      }[];
    };
    return NetworksAttachments.filter(({ Network }) => Network.Spec.Name === "app").flatMap(
      ({ Addresses }) => Addresses.map((address) => address.split("/")[0] ?? ""),
    );
  }
});

async function mtuOf(place: Place): Promise<number> {
  const { stdout } = await place.exec(["cat", "/proc/sys/net/ipv6/conf/eth0/mtu"]);
  return Number(stdout);
}

function isRefused({ error, tookMs }: ProbeResult): boolean {
  return (error === "ECONNREFUSED" || error === "ECONNRESET") && tookMs < AT_ONCE_MS;
}

function explain({ probe: sent, error, task, tookMs }: ProbeResult): string {
  return `${sent.kind} ${sent.address}:${sent.port}: ${error ?? `answered by ${task}`} after ${tookMs} ms`;
}

function exactly(...addresses: readonly string[]): RegExp {
  return new RegExp(`^(${addresses.join("|").replaceAll(".", "\\.")})$`);
}
