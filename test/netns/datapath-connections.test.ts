/** Lifetime of connections, and the view of a client whose task ends. */

import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { until } from "../../src/lab/until.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { askOnce } from "./datapath/ask-once.ts";
import { answerWithBytes, askForBytes } from "./datapath/datagrams.ts";
import { CLIENT, inNamespace, Lab, lan6, lanPair, type Place, whyNot } from "./datapath/lab.ts";
import { Mesh } from "./datapath/mesh.ts";
import { ownPorts } from "./datapath/own-ports.ts";
import { countPackets } from "./datapath/packet-counter.ts";
import { Moves } from "./floating/moves.ts";

const H1 = "192.168.99.100";
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
  { name: "c3", host: "h3", address: "10.255.0.12" },
] as const;
const HELD_PORT = 82;
/** The answer of a server whose kernel returned EMSGSIZE. */
const TOO_LONG = "!90";
const H2 = "192.168.99.101";
const H3 = "192.168.99.102";
/** No task listens on it. */
const CLOSED_PORT = 99;
const LATE_PORT = 81;
const SHORT_S = 1;
const HOUR_S = 3_600;
const DAY_S = 24 * HOUR_S;
/** The time in which a client must not be refused. */
const SILENT_MS = 1_000;

describe("a connection through the mesh", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  /** A plain container on the first host. */
  let container: Place;
  const own = ownPorts(afterEach, () => mesh);

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    client = await lab.client("client", CLIENT);
    container = await lab.container(lab.host("h1"));
    await mesh.startTasks();
    for (const task of ["a1", "b2"]) {
      await mesh.place(task).call({ call: "serveLate", port: LATE_PORT });
      await mesh.place(task).call({ call: "serveHeld", name: task, port: HELD_PORT });
    }
    // Short timeouts on the host must not apply to the mesh's connections.
    await setTimeouts(SHORT_S, "established", "close_wait");
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const [where, task, hosts] of [
    ["a local task", "a1", ["h1"]],
    ["a remote task", "b2", ["h1", "h2"]],
  ] as const) {
    it(`to ${where} may be idle for days`, async () => {
      const ask = ownRequest();
      mesh.publish(ask.port, [task]);
      await mesh.apply();
      await client.call({ call: "open", name: own.name("idle"), ...ask });
      for (const host of hosts) await ofAge(host, ask.from, /ESTABLISHED/, 4 * DAY_S);
    });

    it(`to ${where} may be half closed for long`, async () => {
      const ask = ownRequest();
      mesh.publish(ask.port, [task]);
      repoint(ask.port, LATE_PORT);
      await mesh.apply();
      const answer = client.call({ call: "halfClose", ...ask });
      for (const host of hosts) await ofAge(host, ask.from, /CLOSE_WAIT/, HOUR_S - 60);
      await mesh.place(task).call({ call: "answerLate" });
      assert.equal(await answer, "late");
    });
  }

  it("reaches another task if the first one refuses and then ends", async () => {
    const ask = ownRequest();
    mesh.publish(ask.port, ["c3"]);
    repoint(ask.port, CLOSED_PORT);
    await mesh.apply();
    const refusals = await refusalsBy("c3", ask);
    const asked = await askOnce(client, ask);
    await until(async () => (await refusals()) > 0, { what: "the refusal" });
    mesh.publish(ask.port, ["a1"]);
    await mesh.apply();
    await asked[Symbol.asyncDispose]();
    assert.equal(await asked.answer, `a1 ${CLIENT}`);
  });

  it("reaches another task if a draining one refuses its second SYN too", async () => {
    const ask = ownRequest();
    mesh.publish(ask.port, ["c3"]);
    repoint(ask.port, CLOSED_PORT);
    await mesh.apply();
    const refusals = await refusalsBy("c3", ask);
    // The state of SYNs that are on their way when the task begins to drain.
    await lab.host("h1").run("nft", `add element inet weft draining { ${TASKS[2].address} }`);
    const answer = client.ask(ask);
    await until(async () => (await refusals()) > 1, { what: "the second refusal" });
    mesh.publish(ask.port, ["c3:draining", "a1"]);
    await mesh.apply();
    assert.equal(await answer, `a1 ${CLIENT}`);
  });

  it("over UDP is not refused when its task stops reading, and reaches another one", async () => {
    const ask = { protocol: "udp", address: H1, port: own.port() } as const;
    for (const task of ["c3", "a1"]) {
      mesh.publish(ask.port, [task]);
      repoint(ask.port, CLOSED_PORT);
      await mesh.apply();
      assert.equal(await client.ask({ ...ask, deadlineMs: SILENT_MS }), "no answer");
    }
    mesh.publish(ask.port, ["b2"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
  });

  it("is refused at the second attempt if its task keeps refusing", async () => {
    for (const task of ["a1", "b2"]) {
      const ask = ownRequest();
      mesh.publish(ask.port, [task]);
      repoint(ask.port, CLOSED_PORT);
      await mesh.apply();
      const refusals = await refusalsBy(task, ask);
      assert.equal(await client.ask(ask), "ECONNREFUSED");
      assert.equal(await refusals(), 2);
    }
  });

  it("to a starting task is answered as soon as it listens, for any client", async () => {
    const host = lab.host("h1");
    const [onHost, inMesh] = [own.port(), own.port()];
    mesh.publishOnHost("h1", onHost, "a1");
    const ports = mesh.hostPorts.get("h1") ?? [];
    mesh.hostPorts.set(
      "h1",
      ports.map((port) => ({ ...port, awaited: true })),
    );
    mesh.expect(inMesh);
    await mesh.apply();
    const askers = [
      ...[H1, lan6(H1)].map((address) => ({ place: client, address })),
      { place: container, address: H1 },
      ...[H1, "127.0.0.1", lan6(H1)].map((address) => ({ place: host.place, address })),
    ];
    const answersOf = (port: number) =>
      askers.map(({ place, address }) =>
        place.ask({ protocol: "tcp", address, port, deadlineMs: 60_000 }),
      );
    const answers = { a1: answersOf(onHost), b2: answersOf(inMesh) };
    for (const { place } of askers) {
      const count = 2 * askers.filter((asker) => asker.place === place).length;
      const haveAsked = async () =>
        (await opening(place, `dport = ${onHost} or dport = ${inMesh}`)) === count;
      await until(haveAsked, { what: "the first SYNs" });
    }
    mesh.hostPorts.set("h1", ports);
    mesh.publish(inMesh, ["b2"]);
    await mesh.apply();
    for (const [task, given] of Object.entries(answers)) {
      for (const [index, answer] of given.entries()) {
        const who = `${askers[index]?.address}, asked by ${index}`;
        assert.equal((await answer).split(" ")[0], task, who);
      }
    }
  });

  for (const [protocol, asker, address] of [
    ["tcp", "a client", H1],
    ["tcp", "a client", lan6(H1)],
    ["tcp", "a container", H1],
    ["udp", "a client", H1],
    ["udp", "a client", lan6(H1)],
    ["udp", "a container", H1],
    ["udp", "the host", H1],
    ["udp", "the host", "127.0.0.1"],
    ["udp", "the host", lan6(H1)],
  ] as const) {
    it(`needs one packet of ${asker} to ${address} over ${protocol} while the next task starts`, {
      skip: noFastPath(),
    }, async () => {
      const port = own.port();
      mesh.expect(port);
      await mesh.apply();
      const host = lab.host("h1");
      const place = { "a client": client, "a container": container, "the host": host.place }[asker];
      await using asked = await askOnce(place, {
        protocol,
        address,
        port,
        deadlineMs: 60_000,
      });
      mesh.publish(port, ["b2"]);
      await mesh.apply();
      assert.match(await asked.answer, /^b2 /);
    });
  }

  it("is not repeated for a client that the host's firewall blocks", {
    skip: noFastPath(),
  }, async () => {
    const host = lab.host("h1");
    const rule = ["DOCKER-USER", "-s", CLIENT, "-j", "DROP"];
    const port = own.port();
    mesh.expect(port);
    await mesh.apply();
    await host.run("iptables", "-I", ...rule);
    own.defer(() => host.run("iptables", "-D", ...rule));
    const ask = { protocol: "udp", address: H1, port } as const;
    await using refused = await askOnce(client, { ...ask, deadlineMs: 3_000 });
    await using admitted = await askOnce(container, { ...ask, deadlineMs: 60_000 });
    mesh.publish(port, ["b2"]);
    await mesh.apply();
    assert.match(await admitted.answer, /^b2 /);
    assert.equal(await refused.answer, "no answer");
  });

  for (const [where, from, to, family] of [
    ["a local task to a remote one", "a1", "b2", "IPv4"],
    ["a remote task to a local one", "b2", "a1", "IPv4"],
    ["a local task to a remote one", "a1", "b2", "IPv6"],
    ["a remote task to a local one", "b2", "a1", "IPv6"],
  ] as const) {
    it(`over UDP moves from ${where} at once, and late answers of the old task arrive (${family})`, async () => {
      const port = own.port();
      const on = (address: string) => (family === "IPv6" ? lan6(address) : address);
      mesh.publish(port, [from]);
      repoint(port, HELD_PORT);
      await mesh.apply();
      const askers = [
        { place: client, seen: on(CLIENT) },
        { place: lab.host("h1").place, seen: on(H1) },
        { place: lab.host("h3").place, seen: on(H3) },
      ];
      const deadlineMs = 60_000;
      const asked = askers.map(({ place }) =>
        place.call({
          call: "askTwice",
          name: "held",
          protocol: "udp",
          address: on(H1),
          port,
          deadlineMs,
        }),
      );
      // The old task has received the first datagrams and holds its answers back.
      await until(async () => (await heldFlows(port, family)) === askers.length, {
        what: "the datagrams to be led",
      });
      mesh.publish(port, [`${from}:draining`, to]);
      await mesh.apply();
      for (const { place } of askers) await place.call({ call: "sayAgain", name: "held" });
      const first = Promise.race(asked.map((answers) => answers.then(() => "both answers")));
      await mesh.place(from).call({ call: "answerHeld", datagrams: askers.length });
      await first;
      for (const [index, answers] of asked.entries()) {
        const expected = [`${from} late`, `${to} ${askers[index]?.seen}`];
        assert.deepEqual(((await answers) as string[]).sort(), expected.sort());
      }
    });
  }

  it("over UDP gets the late answers of two tasks that it leaves at once", async () => {
    const port = own.port();
    const publish = async (...tasks: string[]) => {
      mesh.publish(port, tasks);
      repoint(port, HELD_PORT);
      await mesh.apply();
    };
    await publish("a1");
    const ask = { protocol: "udp", address: H1, port, deadlineMs: 60_000 } as const;
    const answers = client.call({ call: "askTwice", name: "twice", ...ask });
    await until(async () => (await heldFlows(port, "IPv4")) === 1, { what: "the first datagram" });
    await publish("a1:draining", "b2");
    await client.call({ call: "sayAgain", name: "twice" });
    await mesh.place("a1").call({ call: "answerHeld", datagrams: 1 });
    await publish("a1:draining", "b2:draining", "c3");
    await mesh.place("b2").call({ call: "answerHeld", datagrams: 1 });
    assert.deepEqual(await answers, ["a1 late", "b2 late"]);
  });

  it("over UDP is answered if it reuses the client port of a forgotten flow", async () => {
    const [removed, kept] = [own.port(), own.port()];
    // The forgotten flow came through the same node, or through the task's own node.
    const flows = [
      { from: own.clientPort(), first: H1, second: H1 },
      { from: own.clientPort(), first: H2, second: H3 },
      { from: own.clientPort(), first: lan6(H1), second: lan6(H1) },
      { from: own.clientPort(), first: lan6(H2), second: lan6(H3) },
    ];
    const askAll = (entry: "first" | "second", port: number) =>
      Promise.all(
        flows.map((flow) =>
          client.ask({ protocol: "udp", from: flow.from, address: flow[entry], port }),
        ),
      );
    const expected = [CLIENT, CLIENT, lan6(CLIENT), lan6(CLIENT)].map((seen) => `b2 ${seen}`);
    for (const port of [removed, kept]) mesh.publish(port, ["b2"], ["udp"]);
    await mesh.apply();
    assert.deepEqual(await askAll("first", removed), expected);
    mesh.unpublish(removed);
    await mesh.apply();
    assert.deepEqual(await askAll("second", kept), expected);
  });

  it("over UDP moves to another task as soon as another service has the port", async () => {
    const port = own.port();
    mesh.publish(port, ["a1"]);
    await mesh.apply();
    const ask = { protocol: "udp", address: H1, port, from: own.clientPort() } as const;
    assert.equal(await client.ask(ask), `a1 ${CLIENT}`);
    mesh.publish(own.port(), ["a1"]);
    mesh.publish(port, ["b2"]);
    await mesh.apply();
    assert.equal(await client.ask(ask), `b2 ${CLIENT}`);
  });

  it("over UDP from a container to the outside continues when the mesh publishes the same port", async () => {
    const port = own.port();
    await client.call({ call: "serveHeld", name: "world", port });
    const ask = { protocol: "udp", address: CLIENT, port, deadlineMs: 60_000 } as const;
    const answers = container.call({ call: "askTwice", name: "out", ...ask });
    await until(async () => (await heldFlows(port, "IPv4")) === 1, { what: "the question" });
    mesh.publish(port, ["a1"]);
    await mesh.apply();
    await client.call({ call: "answerHeld", datagrams: 1 });
    await container.call({ call: "sayAgain", name: "out" });
    await client.call({ call: "answerHeld", datagrams: 1 });
    assert.deepEqual(await answers, ["world late", "world late"]);
  });

  for (const [where, task, address, next] of [
    ["a local task", "a1", "10.255.0.10", "b2"],
    ["a remote task", "b2", "10.255.0.11", "a1"],
  ] as const) {
    it(`that ${where} has reset at its end can be opened again from the same port, to another task`, async () => {
      const [ask, name] = [ownRequest(), own.name("ending")];
      // The task stays in the mesh, so its end cannot remove the old connection's entry.
      mesh.publish(own.port(), [task]);
      mesh.publish(ask.port, [task]);
      await mesh.apply();
      await client.call({ call: "open", name, ...ask });
      const ended = client.call({ call: "ended", name });
      await mesh.place(task).call({ call: "resetServed" });
      assert.equal(await ended, "ECONNRESET");
      // The task ends before the forwarding host knows it.
      await lab.host("h1").run("ip", "route", "del", address);
      own.defer(() => lab.host("h1").audit());
      const answer = client.ask(ask);
      const isAsking = async () => (await opening(client, `sport = ${ask.from}`)) > 0;
      await until(isAsking, { what: "the first SYN to be left unanswered" });
      mesh.publish(ask.port, [next]);
      await mesh.apply();
      assert.equal(await answer, `${next} ${CLIENT}`);
    });
  }

  it("to a dead host is reset without traffic, and can be opened again from the same port", async () => {
    const port = own.port();
    mesh.publish(port, ["c3"]);
    await mesh.apply();
    const entry = lab.host("h1");
    const clients = [
      { place: client, address: H1 },
      { place: client, address: lan6(H1) },
      { place: entry.place, address: H1 },
      { place: entry.place, address: lan6(H1) },
      { place: entry.place, address: "127.0.0.1" },
      { place: lab.host("h2").place, address: H1 },
      { place: lab.host("h2").place, address: lan6(H1) },
    ];
    const ends = await Promise.all(
      clients.map(async ({ place, address }) => {
        const name = own.name("doomed");
        const ask = { protocol: "tcp", address, port, from: own.clientPort() } as const;
        await place.call({ call: "open", name, ...ask });
        return { place, ask, ended: place.call({ call: "ended", name }) };
      }),
    );
    const dead = lab.host("h3");
    await lab.setConnected(dead, false);
    own.defer(() => lab.setConnected(dead, true));
    mesh.publish(port, []);
    await mesh.apply();
    for (const { ask, ended } of ends) assert.equal(await ended, "ECONNRESET", ask.address);
    mesh.publish(port, ["a1"]);
    await mesh.apply();
    for (const { place, ask } of ends.filter((end) => end.place !== entry.place)) {
      assert.match(await place.ask(ask), /^a1 /, ask.address);
    }
  });

  describe("with an uplink of 1,400 bytes", () => {
    before(() => setMTU(1_400));
    after(() => setMTU(1_500));

    async function setMTU(mtu: number): Promise<void> {
      const lan = client.namespace.replace(/client$/, "lan");
      await inNamespace(lan, ["ip", "link", "set", "p200", "mtu", `${mtu}`]);
      await inNamespace(client.namespace, ["ip", "link", "set", "eth0", "mtu", `${mtu}`]);
      for (const host of lab.hosts) {
        await host.run("ip", "link", "set", "eth0", "mtu", `${mtu}`);
        await host.audit();
        assert.match(await host.run("ip", "link", "show", "weft0"), new RegExp(`mtu ${mtu - 50} `));
      }
    }

    for (const [fragments, told] of [
      ["anywhere", []],
      ["here", []],
      ["never", [1_372, 1_400, 3_000]],
    ] as const) {
      it(`delivers large datagrams that may be fragmented ${fragments}, or reports an error to the sender`, async () => {
        const port = own.port();
        mesh.publish(port, ["b2"]);
        repoint(port, port);
        await mesh.apply();
        await using _ = await answerWithBytes(mesh.place("b2").namespace, port, fragments);
        for (const bytes of [1_322, 1_372, 1_400, 3_000]) {
          const wanted = told.some((one) => one === bytes) ? TOO_LONG : `${bytes}`;
          const ask = { address: H1, port, fragments };
          const answer = { ...ask, answerBytes: bytes, bytes: 10 };
          assert.equal(await askForBytes(client.namespace, answer), wanted, `${bytes} back`);
          const question = { ...ask, answerBytes: 1, bytes };
          const got = await askForBytes(client.namespace, question);
          assert.equal(got, wanted === TOO_LONG ? TOO_LONG : "1", `${bytes} to it`);
        }
      });
    }
  });

  /** A request with ports of its own. A node remembers a refusal of a client's port for 10 s, and passes a second one on. */
  function ownRequest() {
    const ports = { port: own.port(), from: own.clientPort() };
    return { protocol: "tcp", address: H1, ...ports, deadlineMs: 60_000 } as const;
  }

  /** Returns the number of this request's refusals that the task has sent after this call. */
  function refusalsBy(
    task: string,
    { from }: { readonly from: number },
  ): Promise<() => Promise<number>> {
    const refusal = `tcp sport ${CLOSED_PORT} tcp dport ${from} tcp flags & rst == rst`;
    return countPackets(mesh.place(task), "output", refusal);
  }

  /** The number of connections with these ports that wait for an answer to their SYN. */
  async function opening({ namespace }: Place, ports: string): Promise<number> {
    const listed = await inNamespace(namespace, ["ss", "-Htn", "state", "syn-sent", ports]);
    return listed.split("\n").filter(Boolean).length;
  }

  async function heldFlows(port: number, family: string): Promise<number> {
    const of = ["-f", family.toLowerCase(), "-p", "udp"];
    const flows = ["conntrack", "-L", ...of, "--orig-port-dst", `${port}`];
    return (await lab.host("h1").run(...flows)).split("\n").filter(Boolean).length;
  }

  it("follows a floating address in a planned move, and after the death of its holder", async () => {
    const [h1, h2, h3] = [lab.host("h1"), lab.host("h2"), lab.host("h3")];
    // Moved entries have the host's timeouts.
    await setTimeouts(DAY_S, "established");
    own.defer(() => setTimeouts(SHORT_S, "established"));
    const [port, floating] = [own.port(), lanPair(own.floatingNumber())];
    mesh.publish(port, ["a1"]);
    const service = mesh.services.get(port);
    assert(service !== undefined);
    mesh.services.set(port, { ...service, floating });
    await mesh.apply();
    const moves = await Moves.begin(mesh, client.namespace, floating);
    own.defer(() => moves.end());
    const sayAll = () => Promise.all(floating.map((name) => client.call({ call: "say", name })));
    for (const address of floating) {
      await moves.hold(h1, address);
      await client.call({ call: "open", name: own.name(address), protocol: "tcp", address, port });
    }
    const answers = await sayAll();
    await moves.move(h1, h2);
    assert.deepEqual(await sayAll(), answers);
    await moves.failOver(h2, h3);
    assert.deepEqual(await sayAll(), answers);
  });

  it("passes an audit although packets have added set elements", async () => {
    const ask = ownRequest();
    mesh.publish(ask.port, ["b2"]);
    repoint(ask.port, CLOSED_PORT);
    await mesh.apply();
    assert.equal(await client.ask(ask), "ECONNREFUSED");
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
  });

  /** Sets the hosts' own timeouts of conntrack for these states of TCP. */
  async function setTimeouts(seconds: number, ...states: readonly string[]): Promise<void> {
    const settings = states.map(
      (state) => `net.netfilter.nf_conntrack_tcp_timeout_${state}=${seconds}`,
    );
    for (const host of lab.hosts) await host.run("sysctl", "-qw", ...settings);
  }

  function repoint(publishedPort: number, targetPort: number): void {
    const service = mesh.services.get(publishedPort);
    assert(service !== undefined);
    const ports = service.ports.map((port) => ({ ...port, targetPort }));
    const ipv6Ports = [`tcp/${targetPort}`, `udp/${targetPort}`];
    const endpoints = service.endpoints.map((endpoint) => ({ ...endpoint, ipv6Ports }));
    mesh.services.set(publishedPort, { ...service, ports, endpoints });
  }

  /** Waits until the connection from this port has this state, and at least this remaining lifetime. */
  async function ofAge(
    host: "h1" | "h2",
    from: number,
    state: RegExp,
    secondsMin: number,
  ): Promise<void> {
    const list = ["conntrack", "-L", "-p", "tcp", "--orig-port-src", `${from}`];
    const look = async () => {
      const flows = (await lab.host(host).run(...list)).split("\n");
      const lines = flows.filter((line) => state.test(line));
      const seconds = lines.map((line) => Number(line.trim().split(/\s+/)[2]));
      if (seconds.length === 0 || Math.min(...seconds) < secondsMin)
        throw new Error(lines.join("\n"));
      return true;
    };
    await until(look, {
      what: `${state.source} connections of ${host} to live for ${secondsMin} s`,
    });
  }
});
