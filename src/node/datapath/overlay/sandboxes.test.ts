import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { IPPROTO_UDP } from "../../../kernel/system/sockets.ts";
import { runTransaction } from "../testing/fake-nft.ts";
import { type FakeFlow, FakeSandbox } from "../testing/fake-sandbox.ts";
import { type FlowNote, TRANSLATED_KINDS } from "./flow-notes.ts";
import { directNote } from "./sandbox-flows.ts";
import { SANDBOX_TABLE } from "./sandbox-rules.ts";
import { Sandboxes } from "./sandboxes.ts";
import type { VirtualIP } from "./virtual-ips.ts";

const PATH = "/run/docker/netns/a1";
const OTHER = "/run/docker/netns/b2";
const [VIP, ONE, TWO] = ["10.0.1.2", "10.0.1.11", "10.0.1.12"] as const;
const AWAITED: readonly VirtualIP[] = [{ address: VIP, live: [], draining: [], awaited: true }];

function virtualIP(
  live: readonly string[],
  draining: readonly string[] = [],
): readonly VirtualIP[] {
  return [{ address: VIP, live, draining }];
}

function flowTo(endpoint: string, kind: FlowNote["kind"]): FlowNote {
  return { kind, virtualIP: VIP, endpoint };
}

/** Refuses this number of calls. */
function refusing(refused: string, times: number): FakeSandbox["onCall"] {
  let left = times;
  return (call) => {
    if (call === refused && left-- > 0) throw new Error("refused");
  };
}

class Namespaces {
  readonly missing = new Set<string>();
  /** Callbacks that wait for a namespace. */
  readonly waiting = new Map<string, () => void>();
  /** Calls about kept packets. */
  readonly unanswered: string[] = [];
  readonly #kernels = new Map<string, FakeSandbox>();
  readonly #clock = new FakeClock();
  sandboxes = this.newDaemon();

  newDaemon(): Sandboxes {
    const unanswered = () => {
      this.unanswered.push("keep");
      return {
        askAgain: () => this.unanswered.push("repeat"),
        close: () => void this.unanswered.push("close"),
      };
    };
    const whenThere = (path: string, onThere: () => void) => {
      this.waiting.set(path, onThere);
      return { cancel: () => void this.waiting.delete(path) };
    };
    const isThere = (path: string) => !this.missing.has(path);
    return new Sandboxes({
      access: { isThere, whenThere, kernel: (path) => this.at(path), unanswered },
      keepsUnanswered: true,
      clock: this.#clock,
      log: silentLogger,
    });
  }

  at(path: string): FakeSandbox {
    const kernel = this.#kernels.get(path) ?? new FakeSandbox();
    this.#kernels.set(path, kernel);
    return kernel;
  }

  async apply(list: readonly VirtualIP[], ...paths: readonly string[]): Promise<void> {
    await this.sandboxes.apply(new Map(paths.map((path) => [path, list])));
  }

  async passMinute(): Promise<void> {
    this.#clock.advance(60_000);
    await setImmediate();
  }

  async audit(): Promise<readonly string[]> {
    await this.passMinute();
    return (await this.sandboxes.audit()).map(({ text }) => text);
  }
}

describe("containers' virtual IPs", () => {
  it("change by one message for all containers, also with another number of endpoints", async () => {
    const namespaces = new Namespaces();
    const list = virtualIP([ONE]);
    await namespaces.apply(list, PATH);
    await namespaces.apply(list, PATH, OTHER);
    const [first, second] = [namespaces.at(PATH).steps, namespaces.at(OTHER).steps];
    for (const steps of [first, second]) steps.splice(0);
    await namespaces.apply(list, PATH, OTHER);
    await namespaces.apply(virtualIP([ONE, TWO]), PATH, OTHER);
    assert.deepEqual([first.length, second.length], [1, 1]);
    assert.ok(first[0]?.batch);
    assert.equal(first[0].batch, second[0]?.batch);
  });

  it("keep packets while the next task is starting, and repeat them when it serves", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP([ONE]), PATH);
    assert.deepEqual(namespaces.unanswered, []);
    await namespaces.apply(AWAITED, PATH);
    await namespaces.passMinute();
    assert.deepEqual(namespaces.unanswered, ["keep"]);
    await namespaces.apply(virtualIP([TWO]), PATH);
    assert.deepEqual(namespaces.unanswered, ["keep", "repeat"]);
    await namespaces.passMinute();
    assert.deepEqual(namespaces.unanswered, ["keep", "repeat", "close"]);
  });

  it("keep no packets for a container that ends while they are read back", async () => {
    const namespaces = new Namespaces();
    namespaces.at(PATH).onCall = () => namespaces.apply([]);
    await namespaces.apply(AWAITED, PATH);
    assert.deepEqual(namespaces.unanswered, []);
  });

  it("keep no namespace alive by a socket", async () => {
    const namespaces = new Namespaces();
    const open = () => [PATH, OTHER].filter((path) => namespaces.at(path).hasOpenSockets);
    await namespaces.apply(virtualIP([ONE]), PATH, OTHER);
    await namespaces.apply(virtualIP([TWO]), PATH);
    assert.deepEqual(open(), [PATH]);
    await namespaces.passMinute();
    assert.deepEqual(open(), []);
  });

  it("are written as soon as the Engine has made the namespace", async () => {
    const namespaces = new Namespaces();
    namespaces.missing.add(PATH);
    await namespaces.apply(virtualIP([ONE]), PATH);
    assert.deepEqual(namespaces.at(PATH).steps, []);
    namespaces.missing.clear();
    namespaces.waiting.get(PATH)?.();
    await setImmediate();
    assert.ok(namespaces.at(PATH).elements("reached").has(ONE));
  });

  it("do not wait for a container that was removed or never starts", async () => {
    const namespaces = new Namespaces();
    namespaces.missing.add(OTHER);
    await namespaces.apply(virtualIP([]), PATH, OTHER);
    await namespaces.apply(virtualIP([]));
    assert.equal(namespaces.waiting.size, 0);
    await namespaces.sandboxes.stop();
    assert.deepEqual(namespaces.at(OTHER).steps, []);
  });

  it("are read back and written again after a failure, and one container does not delay others", async () => {
    const namespaces = new Namespaces();
    const served = () =>
      [PATH, OTHER].filter((path) => namespaces.at(path).elements("reached").has(ONE));
    await namespaces.apply(virtualIP([]), PATH, OTHER);
    namespaces.at(PATH).onCall = refusing("commit", 2);
    namespaces.at(OTHER).onCall = refusing("commit", 1);
    const list = virtualIP([ONE]);
    await namespaces.apply(list, PATH, OTHER);
    assert.deepEqual(served(), [OTHER]);
    await namespaces.apply(list, PATH, OTHER);
    assert.deepEqual(served(), [PATH, OTHER]);
  });

  it("are a problem of the node while a container lacks them", async () => {
    const namespaces = new Namespaces();
    const { sandboxes } = namespaces;
    const seen: (readonly string[])[] = [];
    sandboxes.watchProblems(() => seen.push(sandboxes.problems));
    namespaces.at(PATH).onCall = refusing("commit", 4);
    const list = virtualIP([]);
    for (let times = 0; times < 3; times++) await namespaces.apply(list, PATH);
    assert.deepEqual(seen, [["1 container reaches no virtual IP: refused"], []]);
  });

  it("are restored after a deletion", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP([ONE]), PATH);
    namespaces.at(PATH).rules = new Map();
    assert.deepEqual(await namespaces.sandboxes.audit(), [], "it has just been read");
    assert.deepEqual(await namespaces.audit(), [
      `in the container ${PATH}: table inet weft_vip was missing`,
    ]);
    assert.deepEqual(await namespaces.audit(), []);
  });
});

describe("containers' flows", () => {
  it("cost a walk only in the containers that have used the endpoint without a TCP socket", async () => {
    const namespaces = new Namespaces();
    const paths = ["bystander", ...TRANSLATED_KINDS];
    await namespaces.apply(virtualIP([ONE, TWO]), ...paths);
    for (const kind of TRANSLATED_KINDS) {
      namespaces.at("bystander").begin(flowTo(TWO, kind));
      namespaces.at(kind).begin(flowTo(ONE, kind));
    }
    namespaces.sandboxes = namespaces.newDaemon();
    await namespaces.apply(virtualIP([TWO], [ONE]), ...paths);
    await namespaces.apply(
      [...virtualIP([TWO]), { address: "10.0.1.3", live: [], draining: [] }],
      ...paths,
    );
    assert.deepEqual(
      paths.map((path) => namespaces.at(path).walks),
      [0, 0, 1, 1],
    );
    assert.deepEqual(
      paths.map((path) => namespaces.at(path).flows.length),
      [3, 0, 0, 0],
    );
  });

  it("are deleted after the rules of all containers have changed", async () => {
    const namespaces = new Namespaces();
    const paths = Array.from({ length: 30 }, (_, at) => `${OTHER}${at}`);
    await namespaces.apply(virtualIP([ONE]), ...paths);
    const calls: string[] = [];
    for (const path of paths) {
      namespaces.at(path).begin(flowTo(ONE, "udp"));
      namespaces.at(path).onCall = (call) => calls.push(call);
    }
    await namespaces.apply(virtualIP([]), ...paths);
    assert.equal(calls.indexOf("conntrack"), paths.length);
  });

  const MISHAPS: Readonly<Record<string, (kernel: FakeSandbox) => void>> = {
    "its socket is closed": (kernel) => kernel.begin(flowTo(ONE, "tcp"), false),
    "conntrack has failed": (kernel) => {
      kernel.begin(flowTo(ONE, "udp"));
      kernel.onCall = refusing("conntrack", 2);
    },
    "a program has removed the rules for notes": (kernel) => {
      const flush = {
        kind: "chain.flush",
        table: SANDBOX_TABLE,
        name: "note_postrouting",
      } as const;
      kernel.rules = runTransaction(kernel.rules, [flush]);
      kernel.begin(flowTo(ONE, "tcp"));
    },
  };
  for (const [reason, happen] of Object.entries(MISHAPS)) {
    it(`lose an entry in the next audit if ${reason}`, async () => {
      const namespaces = new Namespaces();
      const kernel = namespaces.at(PATH);
      await namespaces.apply(virtualIP([ONE]), PATH);
      happen(kernel);
      await namespaces.apply(virtualIP([TWO]), PATH);
      assert.equal(kernel.flows.length, 1);
      await namespaces.audit();
      assert.deepEqual(kernel.flows, []);
      assert.deepEqual(
        TRANSLATED_KINDS.map((kind) => kernel.elements(`${kind}_notes`).size),
        [0, 0, 0],
      );
    });
  }

  it("end if and only if they have lost their endpoint, whatever happens to daemon and rules", async () => {
    const addresses = [VIP, "10.0.1.3", "fd00::2"];
    const anyStep = fc.record({
      change: fc
        .constantFrom(...addresses)
        .chain((one) => fc.tuple(fc.constant(one), fc.option(anyVirtualIP(one)))),
      kinds: fc.subarray([...TRANSLATED_KINDS]),
      event: fc.constantFrom("none", "none", "none", "restart", "upgrade", "failure"),
    });
    const property = fc.property(
      fc.array(anyStep, { minLength: 6, maxLength: 12 }),
      async (steps) => {
        const namespaces = new Namespaces();
        const kernels = [namespaces.at(PATH), namespaces.at(OTHER)] as const;
        const present = new Map<string, VirtualIP | null>();
        for (const { change, kinds, event } of steps) {
          if (event === "restart" || event === "upgrade")
            namespaces.sandboxes = namespaces.newDaemon();
          if (event === "upgrade") kernels[0].rules = withoutNoteRules(kernels[0].rules);
          kernels[0].onCall = refusing("commit", event === "failure" ? 1 : 0);
          present.set(...change);
          const wanted = [...present.values()].filter((one) => one !== null);
          const staying = kernels.map(({ flows }) =>
            flows.filter((flow) => mayStay(flow, present.get(flow.server))),
          );
          await namespaces.apply(wanted, PATH, OTHER);
          assert.deepEqual(
            kernels.map(({ flows }) => flows),
            staying,
          );
          for (const kernel of kernels) {
            // The tasks of a removed service close their connections.
            kernel.flows = kernel.flows.filter(
              ({ server, target }) => server === target || present.get(server),
            );
            beginFlows(kernel, addresses, kinds);
          }
        }
        assert.deepEqual(
          await namespaces.audit(),
          [],
          "shared plans give each container its own rules",
        );
      },
    );
    await fc.assert(property, { numRuns: 30 });
  });
});

function anyVirtualIP(address: string): fc.Arbitrary<VirtualIP> {
  const some = fc.subarray([1, 2, 3].map((last) => `${address}${last}`));
  const kind = fc.constantFrom("plain", "sticky", "near", "canary");
  return fc.tuple(some, some, kind).map(([live, others, is]): VirtualIP => {
    const plain = { address, live, draining: others.filter((one) => !live.includes(one)) };
    const [first, second] = live;
    if (first === undefined || second === undefined || is === "plain") return plain;
    if (is === "sticky")
      return {
        ...plain,
        chosenBy: new Map([
          [PATH, first],
          [OTHER, second],
        ]),
      };
    return is === "near"
      ? { ...plain, chosen: [second] }
      : { ...plain, chosen: live, canaryPercent: 5 };
  });
}

/** To each endpoint that the rules can choose, and directly to the addresses that are no virtual IP. */
function beginFlows(
  kernel: FakeSandbox,
  addresses: readonly string[],
  kinds: readonly FlowNote["kind"][],
): void {
  for (const [key, endpoint] of [...kernel.elements("choices"), ...kernel.elements("choices6")]) {
    for (const kind of kinds) kernel.begin({ kind, virtualIP: key.split(" ")[0] ?? "", endpoint });
  }
  const known = new Map([...kernel.elements("known"), ...kernel.elements("known6")]);
  for (const address of addresses) if (!known.has(address)) kernel.begin(directNote(address));
}

/** TCP connections outlive a removed virtual IP. */
function mayStay({ protocol, target }: FakeFlow, to: VirtualIP | null | undefined): boolean {
  if (protocol === IPPROTO_UDP) return to?.live.includes(target) === true;
  return !to || [...to.live, ...to.draining].includes(target);
}

function withoutNoteRules(rules: FakeSandbox["rules"]): FakeSandbox["rules"] {
  const others = <T>(all: ReadonlyMap<string, T>) =>
    new Map([...all].filter(([name]) => !/note|guard/.test(name)));
  return new Map(
    [...rules].map(([name, { sets, chains }]) => [
      name,
      { sets: others(sets), chains: others(chains) },
    ]),
  );
}
