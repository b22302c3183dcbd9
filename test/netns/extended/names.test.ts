/**
 * Names in a container's own namespace. The keeper's sockets replace the Engine's resolver, which is a dnsmasq
 * at 127.0.0.11 here, and forward external names to it.
 */
import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { decode, encode } from "dns-packet";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemRandom } from "../../../src/base/random.ts";
import { until } from "../../../src/lab/until.ts";
import { ContainerNames } from "../../../src/node/keeper/dns/container-names.ts";
import { ContainerNamespace } from "../../../src/node/keeper/dns/container-namespace.ts";
import { PENDING_MAX } from "../../../src/node/keeper/dns/engine-upstream.ts";
import { networkSetID } from "../../../src/node/keeper/dns/name-sets.ts";
import { NameStore } from "../../../src/node/keeper/dns/name-store.ts";
import { EMPTY_STATE, type KeeperState } from "../../../src/node/keeper/keeper-state.ts";
import { whyNot } from "../datapath/lab.ts";

const run = promisify(execFile);
const PREFIX = `weft-names-${process.pid}`;
const NAMESPACES = ["a", "b"].map((name) => `${PREFIX}-${name}`);
const [A = "", B = ""] = NAMESPACES;
/** Records of one name that do not fit into a plain datagram. */
const LONG_RECORDS = 6;
/** More than the limit of pending queries, even if some are lost. */
const ASKED_MAX = 4 * PENDING_MAX;

/** For a question that is repeated until it has an answer. */
const BRIEFLY = "+time=1";

const pathOf = (namespace: string) => `/run/netns/${namespace}`;

/** A keeper state with these containers in these networks. */
function stateOf(members: readonly (readonly [namespace: string, vni: number])[]): KeeperState {
  const endpoints = members.map(([namespace, vni], at) => ({
    networkID: `engine-${vni}`,
    endpointID: `e${at}`,
    address: "10.0.1.5",
    link: `wo${at}`,
    ...({ vni, sandboxKey: pathOf(namespace), state: "joined", gateway: false } as const),
  }));
  return { ...EMPTY_STATE, endpoints: new Map(endpoints.map((one) => [one.endpointID, one])) };
}

describe("a container asks its resolver", { skip: whyNot() }, () => {
  let directory: string;
  let names: NameStore;
  let sandboxes: ContainerNames;
  const engines: ChildProcess[] = [];

  const open = () =>
    new ContainerNames({ names, clock: systemClock, random: systemRandom, log: silentLogger });

  /** The output of dig. It tries once, so a missing answer is visible. A later option replaces one of these. */
  async function dig(namespace: string, ...question: readonly string[]): Promise<string> {
    const options = ["@127.0.0.11", "+tries=1", "+time=20"];
    const args = ["netns", "exec", namespace, "dig", ...options, ...question];
    return (await run("ip", args).catch((error: { stdout?: string }) => error)).stdout ?? "";
  }
  const short = async (namespace: string, ...question: readonly string[]) =>
    (await dig(namespace, "+short", ...question)).trim().split("\n");

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), "weft-names-"));
    names = new NameStore({ clock: systemClock, log: silentLogger }, directory);
    for (const [vni, address] of [
      [4097, "10.0.1.2"],
      [4098, "10.0.1.3"],
    ] as const) {
      const entries = [
        { names: ["web"], addresses: [address], reverse: "web" },
        {
          names: ["tasks.web"],
          addresses: Array.from({ length: 80 }, (_, at) => `10.0.1.${at + 9}`),
        },
      ];
      const frame = { suffix: `net${vni}`, subnets: ["10.0.1.0/24"] };
      const put = [{ id: "web", entries }];
      names.change({ ...frame, set: networkSetID(vni), revision: "1", put, remove: [] });
    }
    for (const namespace of NAMESPACES) {
      await run("ip", ["netns", "add", namespace]);
      await run("ip", ["-n", namespace, "link", "set", "lo", "up"]);
      engines.push(engineIn(namespace, 53));
      await until(async () => (await short(namespace, BRIEFLY, "web"))[0] === "8.8.8.8", {
        what: "the Engine's resolver to answer",
      });
    }
    sandboxes = open();
    await sandboxes.follow(
      stateOf([
        [A, 4097],
        [B, 4098],
      ]),
    );
  });

  after(async () => {
    await sandboxes.stop({ handedOver: false });
    for (const engine of engines) engine.kill();
    for (const namespace of NAMESPACES) await run("ip", ["netns", "del", namespace]);
    await names.flush();
    await rm(directory, { recursive: true });
  });

  it("and gets the names of its own networks, although another network has the same name and subnet", async () => {
    assert.deepEqual(await short(A, "web"), ["10.0.1.2"]);
    assert.deepEqual(await short(B, "web"), ["10.0.1.3"]);
    assert.deepEqual(await short(A, "web.net4097"), ["10.0.1.2"]);
    assert.deepEqual(await short(A, "-x", "10.0.1.2"), ["web.net4097."]);
    assert.match(await dig(A, "web.net4098"), /status: (REFUSED|NXDOMAIN)/);
    assert.match(await dig(A, "-x", "10.0.1.3"), /status: NXDOMAIN/);
  });

  it("other names are answered by the Engine's resolver, over UDP and TCP", async () => {
    for (const by of ["+notcp", "+tcp"])
      assert.deepEqual(await short(A, by, "example.com"), ["9.9.9.9"]);
  });

  it("an external answer that is too long is marked as truncated, and complete over TCP", async () => {
    const question = ["+noedns", "long.test", "TXT"];
    assert.match(await dig(A, "+ignore", ...question), /flags: [a-z ]*tc/);
    assert.equal((await short(A, ...question)).length, LONG_RECORDS);
  });

  it("a list that is too long is complete over TCP", async () => {
    assert.match(await dig(A, "+noedns", "+ignore", "tasks.web"), /flags: [a-z ]*tc/);
    assert.equal((await short(A, "+noedns", "tasks.web")).length, 80);
  });

  it("a keeper with thousands of open files still writes a container's rules", async () => {
    const namespace = new ContainerNamespace(pathOf(A));
    const files = Array.from({ length: 2_000 }, () => openSync("/dev/null", "r"));
    try {
      namespace.change("add table ip crowded");
    } finally {
      for (const file of files) closeSync(file);
    }
    await run("ip", ["netns", "exec", A, "nft", "delete", "table", "ip", "crowded"]);
  });

  it("the names return after a program in the container has flushed all rules", async () => {
    const nft = (command: string) => run("ip", ["netns", "exec", A, "nft", command]);
    await nft("flush ruleset; add table ip own");
    await until(async () => (await short(A, BRIEFLY, "web"))[0] === "10.0.1.2", {
      what: "the keeper to answer",
    });
    await nft("delete table ip own");
  });

  it("port 53 is free for the container's own programs", async () => {
    const { stdout } = await run("ip", ["netns", "exec", A, "ss", "-lnutH"]);
    const ports = stdout
      .trim()
      .split("\n")
      .map((line) => line.split(/\s+/)[4]);
    const ours = ports.filter((place) => /^127\.0\.0\.11:2\d{4}$/.test(place ?? ""));
    assert.equal(ours.length, 2, stdout);
  });

  it("names of the cluster do not wait for a silent upstream resolver, however many other queries do", async () => {
    engines[1]?.kill("SIGSTOP");
    const socket = await clientIn(B);
    let refused = 0;
    let answered = 0;
    socket.on("message", (message) => {
      if ((decode(message) as { rcode?: string }).rcode === "SERVFAIL") refused += 1;
      else answered += 1;
    });
    try {
      for (let id = 0; refused === 0 && id < ASKED_MAX; id++) {
        const name = `slow${id}.example.com`;
        const questions = [{ type: "A" as const, name, class: "IN" as const }];
        socket.send(encode({ type: "query", id, questions }), 53, "127.0.0.11");
        // The sockets belong to this process, and are read in the next turn.
        await setImmediate();
      }
      // A refusal means that the maximum of queries is pending.
      assert.ok(refused > 0);
      assert.deepEqual(await short(B, "web"), ["10.0.1.3"]);
      assert.deepEqual(await short(B, "+tcp", "web"), ["10.0.1.3"]);
      assert.equal(answered, 0, "the slow ones still wait");
    } finally {
      engines[1]?.kill("SIGCONT");
      socket.close();
    }
    const isBack = async () => (await short(B, BRIEFLY, "example.com"))[0] === "9.9.9.9";
    await until(isBack, { what: "the Engine's resolver to answer again" });
  });

  it("a client that keeps its socket is answered by the keeper that follows a killed one", async () => {
    const socket = await clientIn(A);
    assert.equal(await askedBy(socket), "10.0.1.2");
    const killed = sandboxes;
    // A killed keeper leaves the redirection to its closed sockets.
    await killed.stop({ handedOver: true });
    sandboxes = open();
    await sandboxes.follow(
      stateOf([
        [A, 4097],
        [B, 4098],
      ]),
    );
    assert.equal(await askedBy(socket), "10.0.1.2");
    socket.close();
  });

  it("during a handover both keepers answer, and no query is lost", async () => {
    const next = open();
    await next.follow(
      stateOf([
        [A, 4097],
        [B, 4098],
      ]),
    );
    await sandboxes.stop({ handedOver: true });
    sandboxes = next;
    for (let at = 0; at < 20; at++) assert.deepEqual(await short(A, "web"), ["10.0.1.2"]);
  });

  it("after a restart with another port, the Engine's resolver is reached there", async () => {
    const space = new ContainerNamespace(pathOf(A));
    const isAnswered = async () => (await short(A, BRIEFLY, "example.com"))[0] === "9.9.9.9";
    for (const port of [5301, 5302]) {
      const engine = engineIn(A, port);
      engines.push(engine);
      // As the Engine's own rules do.
      space.change(`add table ip engine
delete table ip engine
table ip engine {
  chain output {
    type nat hook output priority -100; policy accept;
    ip daddr 127.0.0.11 udp dport 53 dnat to 127.0.0.11:${port}
  }
}
`);
      await until(isAnswered, { what: `the resolver at port ${port} to answer` });
      engine.kill();
      await once(engine, "exit");
    }
    space.change("delete table ip engine\n");
    await until(isAnswered, { what: "the first resolver to answer again" });
  });

  it("a task gets its own stack's service, also from the next keeper and after managers have given it up", async () => {
    const inNetwork = (vni: number, suffix: string, stack: string, tasks: readonly string[]) => {
      const entries = [{ names: ["db"], addresses: [`10.0.2.${vni - 5000}`] }];
      const put = [{ id: "db", stack, tasks, entries }];
      names.change({ set: networkSetID(vni), suffix, subnets: [], revision: "1", put, remove: [] });
    };
    // The networks overlap, so both tasks have the same address.
    inNetwork(5001, "proxy", "blog", []);
    inNetwork(5002, "shop_default", "shop", ["10.0.1.5"]);
    inNetwork(5003, "wiki_default", "wiki", ["10.0.1.5"]);
    await names.flush();
    await sandboxes.stop({ handedOver: true });
    names = new NameStore({ clock: systemClock, log: silentLogger }, directory);
    await names.load();
    sandboxes = open();
    await sandboxes.follow(
      stateOf([
        [A, 5001],
        [A, 5002],
        [B, 5001],
        [B, 5003],
      ]),
    );
    assert.deepEqual([await short(A, "db"), await short(B, "db")], [["10.0.2.2"], ["10.0.2.3"]]);
    inNetwork(5002, "shop_default", "shop", []);
    assert.deepEqual(await short(A, "db"), ["10.0.2.2"]);
  });

  it("a container that leaves its last network uses the Engine's resolver again", async () => {
    await sandboxes.follow(
      stateOf([
        [B, 4098],
        [B, 4097],
      ]),
    );
    assert.deepEqual(await short(A, "web"), ["8.8.8.8"]);
    assert.deepEqual(await short(B, "web.net4097"), ["10.0.1.2"], "now in two");
  });
});

/** Plays the Engine's resolver. */
function engineIn(namespace: string, port: number): ChildProcess {
  const records = [
    "--address=/example.com/9.9.9.9",
    "--address=/web/8.8.8.8",
    ...Array.from({ length: LONG_RECORDS }, () => `--txt-record=long.test,${"x".repeat(200)}`),
  ];
  const options = ["--no-resolv", "--no-hosts", "--bind-interfaces", "--pid-file=", "--user=root"];
  const where = [
    "--keep-in-foreground",
    "--conf-file=/dev/null",
    "--listen-address=127.0.0.11",
    `--port=${port}`,
  ];
  const command = ["netns", "exec", namespace, "dnsmasq", ...where, ...options, ...records];
  return spawn("ip", command, { stdio: "ignore" });
}

/** A socket created in the namespace, like that of a program there. */
async function clientIn(namespace: string): Promise<Socket> {
  const sockets = new ContainerNamespace(pathOf(namespace));
  const socket = createSocket("udp4");
  const listening = once(socket, "listening");
  socket.bind({ fd: sockets.datagrams("127.0.0.1") });
  await listening;
  return socket;
}

/** Repeats the question like a resolver, because a killed keeper loses the answer in progress. */
async function askedBy(socket: Socket): Promise<unknown> {
  const questions = [{ type: "A" as const, name: "web", class: "IN" as const }];
  const query = encode({ type: "query", id: 77, questions });
  let data: unknown;
  socket.once("message", (message) => {
    const [answer] = decode(message).answers ?? [];
    data = answer?.type === "A" ? answer.data : answer;
  });
  await until(
    async () => {
      if (data === undefined) socket.send(query, 53, "127.0.0.11");
      return data !== undefined;
    },
    { what: "an answer on a kept socket" },
  );
  return data;
}
