/** The clients of published ports and of overlay networks, while a task, a host or a segment is faulty. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../src/lab/until.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { askOnce } from "./datapath/ask-once.ts";
import { CLIENT, inNamespace, Lab, lan6, type Place, whyNot } from "./datapath/lab.ts";
import { Mesh } from "./datapath/mesh.ts";
import { Overlays } from "./datapath/overlays.ts";
import { routeThrough } from "./datapath/route-through.ts";

const H1 = "192.168.99.100";
const VNI = 4_097;
const VIPS = ["10.0.1.2", "fd00:1::2"] as const;
/** The containers in the overlay network, with the last part of their addresses. */
const CONTAINERS = { web: 10, gate: 11, b2: 12, c2: 13, e2: 14, f2: 15 } as const;
const DATAGRAMS = 20;

describe("a client of a published port", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let outside: Place;
  let clients: readonly (readonly [client: Place, address: string])[];

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    mesh = new Mesh(lab, [
      { name: "a1", host: "h1", address: "10.255.0.10" },
      { name: "b2", host: "h2", address: "10.255.0.11" },
    ]);
    await mesh.startTasks();
    outside = await lab.client("client", CLIENT);
    const { place } = lab.host("h1");
    clients = [
      [outside, H1],
      [outside, lan6(H1)],
      [place, "127.0.0.1"],
      [place, lan6(H1)],
    ];
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const [refusing, serving, port] of [
    ["a1", "b2", 8080],
    ["b2", "a1", 8081],
  ] as const) {
    it(`reaches ${serving} while ${refusing} refuses connections`, async () => {
      const refusal = "tcp dport 80 reject with tcp reset";
      await using _ = await withRules(mesh.place(refusing), "input", refusal);
      mesh.publish(port, ["a1", "b2"]);
      mesh.publish(port + 10, ["a1", "b2"]);
      mesh.balance(port + 10, { canaryPercent: 50 }, refusing);
      await mesh.apply();
      const answers = clients.flatMap(([client, address]) =>
        Array.from({ length: 20 }, (_, at) =>
          client.ask({ protocol: "tcp", address, port: port + (at % 2) * 10 }),
        ),
      );
      assert.deepEqual(new Set((await Promise.all(answers)).map(taskIn)), new Set([serving]));
    });
  }

  it("leaves a refusing task that begins to drain", async () => {
    await using _ = await withRules(
      mesh.place("b2"),
      "input",
      "tcp dport 80 reject with tcp reset",
    );
    mesh.publish(8084, ["b2"]);
    await mesh.apply();
    const asked = await askOnce(outside, { protocol: "tcp", address: H1, port: 8084 });
    mesh.publish(8084, ["b2:draining", "a1"]);
    await mesh.apply();
    await asked[Symbol.asyncDispose]();
    assert.equal(taskIn(await asked.answer), "a1");
  });

  it("keeps its connection after segments outside the window", async () => {
    mesh.publish(8082, ["a1"]);
    mesh.publish(8083, ["b2"]);
    await mesh.apply();
    for (const [task, port] of [
      ["a1", 8082],
      ["b2", 8083],
    ] as const) {
      for (const [client, address] of clients.slice(1, 3))
        await assertSurvivesStrays(client, mesh.place(task), address, port);
    }
  });

  it("on the host sends datagrams without an error while the only task ends and is replaced", async () => {
    const { place } = lab.host("h1");
    const errors = await errorsOfSends(place, ["127.0.0.1", lan6(H1)], 8125, async () => {
      for (const tasks of [["b2"], undefined, ["b2"], ["b2:draining"], [], ["b2"], []]) {
        mesh.services.clear();
        if (tasks === undefined) mesh.expect(8125);
        else mesh.publish(8125, tasks);
        await mesh.apply();
      }
    });
    assert.deepEqual(errors, []);
  });
});

describe("a container in an overlay network", { skip: whyNot() }, () => {
  let lab: Lab;
  let overlays: Overlays;
  let web: Place;
  /** Behind the container "gate". */
  let laptop: Place;

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    overlays = new Overlays(lab);
    overlays.addNetwork(VNI, "10.0.1.0/24", "fd00:1::/64");
    for (const name of ["web", "gate", "b2", "c2"] as const) {
      const host = name.endsWith("2") ? "h2" : "h1";
      const inUserNamespace = name === "gate" ? ({ isRemapped: true } as const) : {};
      await overlays.start({
        name,
        host,
        vni: VNI,
        addresses: addressesOf(name),
        ...inUserNamespace,
      });
    }
    [web, laptop] = [overlays.place("web"), await lab.place("laptop")];
    await routeThrough(overlays.place("gate"), laptop);
  });
  after(async () => await lab[Symbol.asyncDispose]());

  async function serve(...tasks: readonly string[]): Promise<void> {
    overlays.serve(VNI, VIPS, ...tasks);
    await overlays.apply();
  }

  async function awaitTask(): Promise<void> {
    overlays.expect(VNI, ...VIPS);
    await overlays.apply();
  }

  it("sends datagrams without an error while the only task starts, and each arrives once", {
    skip: noFastPath(),
  }, async () => {
    const served = async () => Number(await overlays.place("b2").call({ call: "served" }));
    await awaitTask();
    for (const address of VIPS) {
      const send = { protocol: "udp", address, port: 80, from: 40_000, times: DATAGRAMS } as const;
      assert.deepEqual(await web.call({ call: "send", ...send }), []);
    }
    await serve("b2");
    await until(async () => (await served()) >= 2 * DATAGRAMS, { what: "the kept datagrams" });
    for (const address of VIPS)
      assert.equal(
        taskIn(await web.ask({ protocol: "udp", address, port: 80, from: 40_000 })),
        "b2",
      );
    assert.equal(await served(), 2 * DATAGRAMS + 2);
  });

  it("sends datagrams without an error while the only task ends and is replaced", async () => {
    const errors = await errorsOfSends(web, VIPS, 8125, async () => {
      for (const tasks of [["b2"], undefined, ["b2"], ["c2"], ["c2:draining"], [], ["b2"], []])
        await (tasks === undefined ? awaitTask() : serve(...tasks));
    });
    assert.deepEqual(errors, []);
  });

  it("is refused at a connected UDP socket without a task, and reaches the next one from that port", async () => {
    const askAll = async () => {
      const answers: string[] = [];
      for (const address of VIPS)
        answers.push(taskIn(await web.ask({ protocol: "udp", address, port: 80, from: 40_001 })));
      return answers;
    };
    await serve();
    assert.deepEqual(await askAll(), ["ECONNREFUSED", "ECONNREFUSED"]);
    await serve("c2");
    assert.deepEqual(await askAll(), ["c2", "c2"]);
  });

  it("keeps its connection to a virtual IP after segments outside the window", async () => {
    await serve("b2");
    await assertSurvivesStrays(web, overlays.place("b2"), VIPS[0], 80);
    await assertSurvivesStrays(web, overlays.place("b2"), VIPS[1], 80);
    await assertSurvivesStrays(laptop, overlays.place("b2"), VIPS[0], 80);
  });

  it("gets its virtual IPs back without an audit, and keeps its own rules", async () => {
    const nft = (command: string) => inNamespace(web.namespace, ["nft", command]);
    await serve("b2");
    for (const damage of ["flush ruleset", "add table inet weft_vip { flags dormant; }"]) {
      await nft(`${damage}; add table ip own`);
      const ask = { protocol: "tcp", address: VIPS[0], port: 80, deadlineMs: 1_000 } as const;
      await until(async () => taskIn(await web.ask(ask)) === "b2", { what: "the repair" });
      await nft("delete table ip own");
    }
  });

  it("is reset at a task's own address when that task is lost, and reaches the address' next task", async () => {
    const connect = async (task: keyof typeof CONTAINERS) => {
      const ends = [web, laptop].flatMap((client) =>
        addressesOf(task).map((address) => ({ client, address, name: address })),
      );
      for (const { client, ...end } of ends)
        await client.call({ call: "open", protocol: "tcp", port: 80, ...end });
      return ends;
    };
    await serve("b2", "c2");
    const [lost, kept] = [await connect("b2"), await connect("c2")];
    await overlays.end("b2");
    await serve("c2");
    const ends = lost.map(({ client, name }) => client.call({ call: "ended", name }));
    assert.deepEqual(await Promise.all(ends), Array(lost.length).fill("ECONNRESET"));
    for (const { client, name } of kept)
      assert.equal(taskIn(await client.call({ call: "say", name })), "c2");
    await overlays.start({ name: "d2", host: "h2", vni: VNI, addresses: addressesOf("b2") });
    await overlays.apply();
    for (const { client, address } of lost)
      assert.equal(taskIn(await client.ask({ protocol: "tcp", address, port: 80 })), "d2");
  });

  it("stops connecting to a silent task when it is lost, and keeps connecting to another one", async () => {
    const names = ["e2", "f2"] as const;
    for (const name of names)
      await overlays.start({ name, host: "h2", vni: VNI, addresses: addressesOf(name) });
    await overlays.apply();
    await withRules(overlays.place("e2"), "input", "tcp dport 80 drop");
    const silence = await withRules(overlays.place("f2"), "input", "tcp dport 80 drop");
    const answers = names
      .flatMap(addressesOf)
      .map((address) => web.ask({ protocol: "tcp", address, port: 80, deadlineMs: 60_000 }));
    const connecting = () => inNamespace(web.namespace, ["ss", "-Htn", "state", "syn-sent"]);
    await until(async () => (await connecting()).match(/:80\b/g)?.length === answers.length, {
      what: "the first SYNs",
    });
    await overlays.end("e2");
    await overlays.apply();
    await silence[Symbol.asyncDispose]();
    assert.deepEqual((await Promise.all(answers)).map(taskIn), [
      "ECONNABORTED",
      "ECONNABORTED",
      "f2",
      "f2",
    ]);
  });

  it("cannot connect to that task again, although it had its MAC address", async () => {
    // The kernel trusts a MAC address for at least 15 s.
    const answers = addressesOf("e2").map((address) =>
      web.ask({ protocol: "tcp", address, port: 80, deadlineMs: 15_000 }),
    );
    assert.deepEqual((await Promise.all(answers)).map(taskIn), ["EHOSTUNREACH", "EHOSTUNREACH"]);
  });

  it("is reset there too if the task was lost while the daemon was away", async () => {
    const [address = ""] = addressesOf("c2");
    await serve();
    await web.call({ call: "open", name: "away", protocol: "tcp", address, port: 80 });
    await lab.host("h1").killDaemon();
    await overlays.end("c2");
    await overlays.apply();
    assert.equal(await web.call({ call: "ended", name: "away" }), "ECONNRESET");
  });
});

function addressesOf(name: keyof typeof CONTAINERS): readonly string[] {
  return [`10.0.1.${CONTAINERS[name]}`, `fd00:1::${CONTAINERS[name]}`];
}

function taskIn(answer: unknown): string {
  return String(answer).split(" ")[0] ?? "";
}

/** Rules that run before conntrack, until the disposal. */
async function withRules({ namespace }: Place, hook: string, ...rules: readonly string[]) {
  const chain = `chain faulty { type filter hook ${hook} priority -400; ${rules.join("; ")}; }`;
  await inNamespace(namespace, ["nft", `table inet fault { ${chain}; }`]);
  return {
    async [Symbol.asyncDispose]() {
      await inNamespace(namespace, ["nft", "delete table inet fault"]);
    },
  };
}

/** The errors of flows that send all the time while `change` runs. */
async function errorsOfSends(
  client: Place,
  addresses: readonly string[],
  port: number,
  change: () => Promise<void>,
): Promise<readonly unknown[]> {
  let isChanging = true;
  const flows = addresses.map(async (address, at) => {
    const send = { protocol: "udp", address, port, from: 41_000 + at, times: 200 } as const;
    const errors: unknown[] = [];
    while (isChanging) errors.push(await client.call({ call: "send", ...send }));
    return errors.flat();
  });
  await change().finally(() => {
    isChanging = false;
  });
  return [...new Set((await Promise.all(flows)).flat())];
}

/**
 * Gives each side's next two segments with data another sequence number. These are half of the number space apart, so one
 * lies before the window and one beyond it. TCP then retransmits the data.
 */
async function assertSurvivesStrays(client: Place, task: Place, address: string, port: number) {
  const name = `${address} ${port}`;
  const answer = await client.call({ call: "open", name, protocol: "tcp", address, port });
  const straysOf = (segments: string) =>
    [1, 2 ** 31].map(
      (number) =>
        `${segments} tcp flags & psh == psh numgen inc mod 1000 == 0 tcp sequence set ${number} accept`,
    );
  for (const [sender, segments] of [
    [task, "tcp sport 80"],
    [client, `tcp dport ${port}`],
  ] as const) {
    await using _ = await withRules(sender, "output", ...straysOf(segments));
    assert.equal(await client.call({ call: "say", name }), answer, `${name}, ${segments}`);
  }
}
