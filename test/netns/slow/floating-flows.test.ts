/** Connections follow a floating address to its next holder, on the real kernel. */
import assert from "node:assert/strict";
import { after, afterEach, before, beforeEach, describe, it } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { PATIENCE } from "../../../src/lab/patience.ts";
import { until } from "../../../src/lab/until.ts";
import { FORGET_MS } from "../../../src/node/floating/flows/old-holder.ts";
import type { FlowReport } from "../../support/kept/client.ts";
import { FLOW_KINDS, type FlowInit, type FlowKind } from "../../support/kept/flows.ts";
import {
  type AddressPair,
  broken,
  flowsTo,
  type KeptClients,
} from "../../support/kept/kept-clients.ts";
import { noFastPath } from "../../support/kernel-release.ts";
import { assertSpread } from "../../support/random-spread.ts";
import { CLIENT, type Host, whyNot } from "../datapath/lab.ts";
import { ownPorts } from "../datapath/own-ports.ts";
import { FloatingLab, PORT } from "../floating/floating-lab.ts";
import type { MoveHooks, Moves } from "../floating/moves.ts";

const OWN_PORT = 443;
const tableOfKilledDaemon = (address: string) =>
  `table ip weft_delay_${inHex(address)} { chain unknown_connection { }; }`;
/** `conntrack` exits with status 1 if it finds no entry. */
const FORGET_UDP = "for family in ipv4 ipv6; do conntrack -D -p udp -f $family || [ $? = 1 ]; done";
/** The time in which a second node must not get ready for the address. */
const SECOND_NODE_MS = 500;
const ARP_SENDER = "net.ipv4.conf.all.arp_announce";
const TASK_OF = { h1: "a1", h2: "b1", h3: "c1" } as const;

/** Each call gives the same source ports. They are below the ports that the kernel chooses. */
function fromPorts(first: number, address: string, count = 12) {
  const flows = flowsTo([address], PORT, count, ["idle"]);
  return flows.map((flow, index) => ({ ...flow, from: first + index }));
}

/** As in the names of a handover's tables. */
function inHex(address: string): string {
  return Buffer.from(address.split(".").map(Number)).toString("hex");
}

for (const hook of ["newest", "none"] as const) {
  describe(`a floating address ${hook === "none" ? "without" : "with"} flow offload`, {
    skip: whyNot() || (hook !== "none" && noFastPath()),
  }, () => {
    let floating: FloatingLab;
    let clients: KeptClients;
    let moves: Moves;
    let addresses: AddressPair;
    /** The holder comes first. */
    let hosts: [Host, Host, Host];
    const own = ownPorts(afterEach, () => floating.mesh);

    before(async () => {
      floating = await FloatingLab.make(hook);
    });
    beforeEach(async () => {
      const { lab } = floating.mesh;
      hosts = [lab.host("h1"), lab.host("h2"), lab.host("h3")];
      ({ moves, clients } = await floating.begin(own));
      ({ addresses } = moves);
    });
    after(() => floating[Symbol.asyncDispose]());

    it("keeps all flows and loses no request in planned moves, forth and back", async () => {
      await openToAllTasks();
      for (const address of addresses)
        await clients.stream({ address, port: PORT, everyMs: 10 * PATIENCE, waitMs: 60_000 });
      await move(1, { whenReady: () => survive() });
      await move(1, { whenReady: () => survive() });
      await move(2, { whenReady: () => survive() });
      const attempts = await clients.endStreams();
      assert.ok(attempts.length > 0);
      assert.deepEqual(
        attempts.filter(({ error }) => error !== ""),
        [],
      );
      // An answer is dropped if it meets the microseconds in which its entry is replaced.
      const lost = (await survive()).reduce((sum, flow) => sum + flow.lost, 0);
      assert.ok(lost <= 2, `${lost} datagrams were lost`);
    });

    it("keeps the new holder's connections if the old holder announces the address once more", async () => {
      const [from, to] = hosts;
      const whenBothHold = async (address: string) => {
        await clients.open(fromPorts(own.clientPort(12), address));
        await moves.announce(from, address);
        // Each connection sends a request to the old holder. TCP repeats it after the next announcement.
        await clients.check([], 0);
        await moves.announce(to, address);
      };
      await move(1, { whenBothHold });
      await survive();
    });

    for (const [through, moment] of [
      ["the old holder", "whenReady"],
      ["the new holder", "whenBothHold"],
    ] as const)
      it(`keeps connections through ${through} that reuse the ports of moving ones`, async () => {
        const first = own.clientPort(12);
        const ports = `sport >= ${first} and sport < ${first + 12}`;
        const hasSockets = (count: number) => async () =>
          ((await moves.onClient("ss", "-Htn", ports)).match(/\n/g) ?? []).length === count;
        for (const reused of addresses) {
          const flows = fromPorts(first, reused);
          let opened = clients.open(flows);
          await opened;
          const reopen = async (address: string) => {
            if (address !== reused) return;
            await clients.close();
            await until(hasSockets(0), { what: "the connections to end" });
            opened = clients.open(flows);
            // The new connections may have to wait for the handover's end.
            await until(hasSockets(flows.length), { what: "their first SYNs" });
          };
          await move(1, { [moment]: reopen });
          await opened;
          await survive();
          await move(1);
          await survive();
          await clients.close();
        }
      });

    it("stays with the new holder if the old one asks for a client's MAC address", async () => {
      const [from] = hosts;
      const whenBothHold = async (address: string) => {
        if (address !== addresses[0]) return;
        const learned = async () =>
          /lladdr \S+/.exec(await moves.onClient("ip", "neighbour", "show", address))?.[0];
        const announced = await learned();
        await from.run("ip", "neighbour", "flush", CLIENT);
        // The answer goes to the new holder, so ping exits with status 1.
        await from.run("sh", "-c", `ping -c 1 -W 1 -I ${address} ${CLIENT} || [ $? = 1 ]`);
        assert.match(await from.run("ip", "neighbour", "show", CLIENT), /lladdr/);
        assert.equal(await learned(), announced);
      };
      await move(1, { whenBothHold });
    });

    it("keeps the flows to other nodes' tasks when the holder dies, twice, and in a planned move after that", async () => {
      await openToAllTasks();
      await failOver();
      await openToAllTasks();
      await failOver();
      await move(1);
      await survive();
    });

    it("forwards moved flows as before", async () => {
      await clients.open(flowsTo(addresses, PORT, 6, ["talks"]));
      await move(1);
      await survive();
      const before = await hosts[0].offloaded("forwarded");
      await survive();
      assert.equal((await hosts[0].offloaded("forwarded")) > before, hook !== "none");
      for (const host of hosts) assert.deepEqual(await host.audit(), []);
    });

    it("keeps connections whose port the task's node has changed", async () => {
      const first = own.clientPort(30);
      const flows = Array.from(
        { length: 30 },
        (_, index) =>
          ({ kind: "talks", address: addresses[0], port: PORT, from: first + index }) as const,
      );
      await clients.open(flows);
      await move(1);
      await clients.close();
      await move(1);
      // The ended connections still occupy these ports, in the zone of the next holder.
      const opened = await clients.open(flows);
      assert.ok(opened.some(({ from, seenFrom }) => from !== seenFrom));
      await move(1);
      await survive();
      await failOver();
      await move(2);
      await survive();
    });

    it("leaves all flows with the old holder if the new one cannot add the address", async () => {
      await openToAllTasks();
      const [from, to] = hosts;
      for (const address of addresses) {
        await to.handover({
          step: "take",
          move: { address, from: from.node.index, isPlanned: true },
        });
        await assert.rejects(to.handover({ step: "held", failure: "no address" }), /no address/);
      }
      await survive();
      await move(1);
      await survive();
    });

    if (hook === "none")
      it("takes no flow from a living holder that does not list them, and only a vacant address", async () => {
        await openToAllTasks();
        const [from, to] = hosts;
        for (const address of addresses) {
          const move = { address, from: from.node.index, isPlanned: true };
          const take = { step: "take", move, requests: "unlisted" } as const;
          const refusal = await to.handover(take).then(() => to.handover({ step: "held" }), String);
          assert.match(String(refusal), /does not list its connections/);
          await to.handover({ ...take, move: { ...move, isVacant: true } });
          await to.handover({ step: "held" });
        }
        await survive();
        await move(1);
        await survive();
      });

    // The fast path has no part in this.
    if (hook === "none")
      it("keeps all flows if a second node begins to take the address during a planned move", async () => {
        await openToAllTasks();
        const [from, { namespace: rival }, second] = hosts;
        const refusals: Promise<unknown>[] = [];
        const whenReady = async (address: string) => {
          const move = { address, from: from.node.index, isPlanned: true };
          const taking = second.handover({ step: "take", move, rival }).then(() => "taken", String);
          refusals.push(taking);
          // Only the first handover's last list has these flows.
          await clients.open(flowsTo([address], PORT, 6, ["idle"]));
          assert.equal(await Promise.race([taking, pause(SECOND_NODE_MS, "waits")]), "waits");
        };
        await move(1, { whenReady });
        for (const refusal of await Promise.all(refusals))
          assert.match(String(refusal), /another node has taken/);
        await survive();
        await move(2);
        await survive();
      });

    for (const requests of ["lost", "late"] as const)
      it(`keeps the flows if a node that was cut off takes the address and gives way, with ${requests} requests`, async () => {
        // Without flow offload, the holder's conntrack rejects a connection whose data has passed it by.
        await openToAllTasks(hook === "none" ? ["idle", "datagrams"] : FLOW_KINDS);
        await moves.takeInError(hosts[1], hosts[0], requests);
        await survive();
        await move(1);
        await survive();
      });

    it("leaves the flows with the real holder, which answers a returning node's probe", async () => {
      await openToAllTasks();
      const [holder, returning] = hosts;
      for (const address of addresses) {
        const move = { address, from: holder.node.index, isPlanned: false };
        await returning.handover({ step: "take", move, requests: "rivalled" });
        await returning.handover({ step: "held" });
      }
      await survive();
    });

    it("keeps the connections of a client that a returning node draws", async () => {
      const [holder, returning] = hosts;
      await openToAllTasks(["talks", "idle", "listens"]);
      for (const address of addresses) {
        await moves.drawClient(returning, holder, address, () => clients.check([], 500));
        // The client still sends to the node that has given way.
        await clients.check([], 1_000);
        await moves.announce(holder, address);
      }
      await survive();
    });

    it("keeps drawn connections whose ports earlier connections through the returning node have used", async () => {
      const [holder, returning] = hosts;
      for (const address of addresses) {
        const flows = fromPorts(own.clientPort(12), address);
        const closedEntries = (count: number) => async () => {
          const entries = await returning.run("conntrack", "-L", "--orig-dst", address);
          return (entries.match(/ TIME_WAIT /g) ?? []).length === count;
        };
        await moves.serveBriefly(returning, address, async () => {
          await clients.open(flows);
          await clients.close();
          await until(closedEntries(flows.length), { what: "the earlier connections to end" });
        });
        await moves.announce(holder, address);
        await clients.open(flows);
        await returning.handover({ step: "delay-resets", address });
        await until(closedEntries(0), { what: "the deletion of their entries" });
        await moves.drawClient(returning, holder, address, () => clients.check([], 500));
        await moves.announce(holder, address);
        await survive();
        await clients.close();
      }
    });

    it("serves new connections while it is cut off, and resets lost ones in the end", async () => {
      const [holder, alone] = hosts;
      const address = addresses[hook === "none" ? 0 : 1];
      await clients.open(flowsTo([address], PORT, 1, ["talks"]));
      // The renewals of the rules must not prolong the delay.
      const isReset = async () => {
        await alone.handover({ step: "delay-resets", address });
        return (await clients.check([], 1_000))[0]?.outcome === "reset";
      };
      const work = async () => {
        await clients.open(flowsTo([address], PORT, 1, ["talks"]));
        assert.match(await alone.run("nft", "list", "tables"), /weft_delay_/);
        await until(isReset, { what: "the reset" });
        // The rules would delay this connection for 10 s if it had lost its entry.
        assert.equal((await clients.check([], 5_000 * PATIENCE))[1]?.outcome, "alive");
      };
      await moves.drawClient(alone, holder, address, work);
      assert.doesNotMatch(await alone.run("nft", "list", "tables"), /weft_delay_/);
    });

    it("answers the UDP flows at a dead holder's own address when it returns", async () => {
      const [from, to, third] = hosts;
      await openWithSome("remote", from, flowsTo([from.address], PORT, 30, ["datagrams"]));
      hosts = [to, third, from];
      await moves.failOver(from, to);
      await moves.reconnect(from);
      const outcomes = (await clients.check([])).map(({ outcome }) => outcome);
      // The other nodes' tasks see another port, because the moved entry has the client's own.
      assert.deepEqual(new Set(outcomes).difference(new Set(["alive"])), new Set(["changed"]));
    });

    // The fast path has no part in this, and the test takes half a minute.
    if (hook === "none")
      it("answers the source ports of ended UDP flows when the address has come back", async () => {
        const first = own.clientPort(60);
        const flows = flowsTo(addresses, PORT, 30, ["datagrams"]).map((flow, index) => ({
          ...flow,
          from: first + index,
        }));
        await clients.open(flows);
        await move(1);
        await clients.close();
        // The entries would end after 30 s at the earliest. The flows may be silent until then.
        for (const host of hosts) await host.run("sh", "-c", FORGET_UDP);
        await move(1);
        const tasks = (await clients.open(flows)).map(({ task }) => task);
        assertSpread(tasks, Object.values(TASK_OF));
      });

    // This test takes most of a minute, so it runs only with flow offload.
    if (hook !== "none")
      it("keeps the old holder's entries until a slow new holder has moved the flows", async () => {
        await openToAllTasks();
        const [from, to, third] = hosts;
        const entries = () => from.run("conntrack", "-L", "-p", "tcp", "--orig-dst", addresses[0]);
        assert.notEqual(await entries(), "");
        hosts = [to, from, third];
        await moves.moveSlowly(from, to, FORGET_MS + 2_000);
        await survive();
        await until(async () => (await entries()) === "", { what: "the old entries to end" });
      });

    it("resets the TCP connections at a dead holder's own address when it returns", async () => {
      const [from, to, third] = hosts;
      await openWithSome("remote", from, fromPorts(own.clientPort(60), from.address, 60));
      hosts = [to, third, from];
      await moves.failOver(from, to);
      await moves.reconnect(from);
      const outcomes = (await clients.check([TASK_OF[from.name]])).map(({ outcome }) => outcome);
      assert.deepEqual(new Set(outcomes), new Set(["reset"]));
    });

    it("resets them at the handover's end if their source ports were used for the floating address", async () => {
      const [from, to, third] = hosts;
      const first = own.clientPort(60);
      await clients.open(fromPorts(first, addresses[0], 60));
      await clients.close();
      await openWithSome("remote", from, fromPorts(first, from.address, 60));
      hosts = [to, third, from];
      await moves.failOver(from, to);
      await moves.reconnect(from);
      await clients.check([TASK_OF[from.name]], 0);
      // A daemon removes the handover's rules after two minutes.
      for (const host of hosts) await host.handover({ step: "reset" });
      // Conntrack may have given two tasks' connections the same port. Only one of them moves, so the other may survive.
      const byPort = Map.groupBy(await clients.check([]), ({ seenFrom }) => seenFrom);
      assert.ok(byPort.size > 0);
      for (const reports of byPort.values()) {
        const outcomes = reports.map(({ outcome }) => outcome).filter((one) => one !== "alive");
        assert.deepEqual(new Set(outcomes), new Set(["reset"]), JSON.stringify(reports));
      }
    });

    it("resets the clients of an ended task at the old holder's own address after a move", async () => {
      await openToAllTasks();
      await move(1);
      await clients.close();
      const [, from] = hosts;
      await openWithSome("local", from, fromPorts(own.clientPort(60), from.address, 60));
      const others = hosts.filter((host) => host !== from).map(({ name }) => TASK_OF[name]);
      await floating.endTask(TASK_OF[from.name], moves);
      const reports = await clients.check(others);
      assert.deepEqual(new Set(reports.map(({ outcome }) => outcome)), new Set(["reset"]));
    });

    it("keeps the rules of another node's handover when a slower node gives its own up", async () => {
      await openToAllTasks();
      const [from, , slow] = hosts;
      const [address] = addresses;
      await slow.handover({
        step: "take",
        move: { address, from: from.node.index, isPlanned: false },
      });
      const whenReady = async () => {
        await assert.rejects(slow.handover({ step: "held", failure: "too late" }), /too late/);
        const flows = await slow.run("nft", `list set ip weft_move_${inHex(address)} flows`);
        assert.match(flows, /elements/);
      };
      await move(1, { whenReady });
      await survive();
    });

    it("resets a connection that ends on the old holder, which keeps no copy of the address", async () => {
      const [from] = hosts;
      await floating.serveOn(from, OWN_PORT);
      await clients.open(flowsTo(addresses, OWN_PORT, 1, ["idle"]));
      await move(1);
      assert.equal(broken(await clients.check([])).length, addresses.length);
      for (const address of addresses)
        assert.equal(await from.run("ip", "address", "show", "to", address), "");
    });

    it("moves thousands of connections", async () => {
      await clients.open(flowsTo(addresses, PORT, 2_000, ["idle"]));
      await move(1);
      await survive();
      await failOver();
    });

    it("leaves nothing behind after a reset", async () => {
      await openToAllTasks();
      await move(1);
      await hosts[2].run("nft", tableOfKilledDaemon(addresses[0]));
      for (const host of hosts) {
        assert.match(await host.run("nft", "list", "tables"), /weft_move_/);
        await host.handover({ step: "reset" });
        assert.doesNotMatch(await host.run("nft", "list", "tables"), /weft_(move|delay)_/);
      }
    });

    it("repairs the setting for ARP requests, and restores it when the datapath is reset", async () => {
      const [host] = hosts;
      const setting = async () => Number(await host.run("sysctl", "-n", ARP_SENDER));
      await host.run("sysctl", "-qw", `${ARP_SENDER}=1`);
      await host.audit();
      assert.equal(await setting(), 2);
      await host.reset();
      const untouched = await moves.onClient("sysctl", "-n", ARP_SENDER);
      assert.equal(await setting(), Number(untouched));
    });

    async function openToAllTasks(kinds: readonly FlowKind[] = FLOW_KINDS): Promise<void> {
      const seen = new Set<string>();
      // Each kind of flow has to reach each task in each family.
      while (seen.size < kinds.length * 3 * addresses.length) {
        const reports = await clients.open(flowsTo(addresses, PORT, 3, kinds));
        for (const { kind, task, address } of reports) seen.add(`${kind} ${task} ${address}`);
      }
    }

    /** Opens flows through the host. At least one of them reaches a task of the needed kind. */
    async function openWithSome(
      needed: "local" | "remote",
      host: Host,
      flows: readonly FlowInit[],
    ): Promise<void> {
      const kinds = (await clients.open(flows)).map(({ task }) =>
        task === TASK_OF[host.name] ? "local" : "remote",
      );
      assertSpread(kinds, {
        local: { share: 1 / 3, min: Number(needed === "local") },
        remote: { share: 2 / 3, min: Number(needed === "remote") },
      });
    }

    async function survive(drop: readonly string[] = []): Promise<readonly FlowReport[]> {
      const reports = await clients.check(drop);
      assert.ok(reports.length > 0);
      assert.deepEqual(broken(reports), []);
      return reports;
    }

    /** `next`: the index of the next holder in `hosts`. */
    async function move(next: number, hooks?: MoveHooks): Promise<void> {
      const [from, second, third] = hosts;
      hosts = next === 1 ? [second, from, third] : [third, second, from];
      await moves.move(from, hosts[0], hooks);
    }

    async function failOver(): Promise<void> {
      const [from, to, third] = hosts;
      hosts = [to, third, from];
      await moves.failOver(from, to);
      await survive([TASK_OF[from.name]]);
      await moves.reconnect(from);
    }
  });
}
