import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { Conntrack, Forget } from "../../../kernel/conntrack/conntrack.ts";
import type { Flow } from "../../../kernel/conntrack/listed-flows.ts";
import { Sandboxes } from "./sandboxes.ts";
import type { VirtualIP } from "./virtual-ips.ts";

const PATH = "/run/docker/netns/a1";
const OTHER = "/run/docker/netns/b2";

function virtualIP(
  live: readonly string[],
  draining: readonly string[] = [],
): readonly VirtualIP[] {
  return [{ address: "10.0.1.2", live, draining }];
}

/** Fake namespaces. They record transactions and conntrack deletions. */
class Namespaces {
  readonly there = new Set<string>([PATH]);
  /** Callbacks that wait for a namespace. */
  readonly waiting = new Map<string, () => void>();
  readonly transactions: string[] = [];
  readonly forgotten: Forget[] = [];
  /** Removed endpoints, as reported to conntrack. */
  readonly released: string[] = [];
  /** The rule of each review of UDP flows. */
  readonly reviews: Parameters<Conntrack["reviewUDP"]>[1][] = [];
  /** Calls about kept packets. */
  readonly unanswered: string[] = [];
  /** Number of transactions that will be refused. */
  refusals = 0;
  listing: unknown;
  onReview = (): unknown => undefined;
  readonly clock = new FakeClock();
  readonly sandboxes: Sandboxes;

  constructor() {
    const nft = (path: string) => ({
      run: async (transaction: string) => {
        if (this.refusals-- > 0) throw new Error("refused");
        this.transactions.push(`${path}: ${transaction}`);
      },
      list: async () => this.listing,
    });
    const conntrack = async () => ({
      forget: async (forget: readonly Forget[]) => void this.forgotten.push(...forget),
      reviewUDP: async (...[, verdictOn]: Parameters<Conntrack["reviewUDP"]>) => {
        this.reviews.push(verdictOn);
        this.onReview();
      },
      release: async (addresses: readonly string[]) => this.released.push(...addresses),
      close: async () => {},
    });
    const unanswered = (path: string) => {
      const note = (what: string) => void this.unanswered.push(`${what} ${path}`);
      note("keep");
      return { askAgain: () => (note("repeat"), 1), close: () => note("close") };
    };
    const whenThere = (path: string, onThere: () => void) => {
      this.waiting.set(path, onThere);
      return { cancel: () => void this.waiting.delete(path) };
    };
    this.sandboxes = new Sandboxes({
      access: { isThere: (path) => this.there.has(path), whenThere, nft, conntrack, unanswered },
      keepsUnanswered: true,
      clock: this.clock,
      log: silentLogger,
    });
  }

  /** The namespace of each transaction. */
  get changed(): readonly string[] {
    return this.transactions.map((text) => text.slice(0, text.indexOf(":")));
  }

  async apply(list: readonly VirtualIP[], ...paths: readonly string[]): Promise<void> {
    await this.sandboxes.apply(new Map(paths.map((path) => [path, list])));
  }
}

describe("containers' virtual IPs", () => {
  it("are written once, and then only changes", async () => {
    const namespaces = new Namespaces();
    const list = virtualIP(["10.0.1.11"]);
    await namespaces.apply(list, PATH);
    await namespaces.apply(list, PATH);
    assert.equal(namespaces.transactions.length, 1);
    assert.match(namespaces.transactions[0] ?? "", /add table inet weft_vip/);
    await namespaces.apply(virtualIP(["10.0.1.11", "10.0.1.12"]), PATH);
    const [, chains, elements, ...rest] = namespaces.transactions;
    assert.match(chains ?? "", /add chain inet weft_vip ip_one_of_2\n/);
    assert.doesNotMatch(`${chains}${elements}`, /ip6_|add table/);
    assert.match(elements ?? "", /10\.0\.1\.2 : goto ip_one_of_2/);
    assert.deepEqual(rest, []);
  });

  it("keep packets while the next task is starting, and repeat them when it serves", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP(["10.0.1.11"]), PATH);
    assert.deepEqual(namespaces.unanswered, []);
    const awaited = virtualIP([]).map((one) => ({ ...one, awaited: true as const }));
    await namespaces.apply(awaited, PATH);
    assert.deepEqual(namespaces.unanswered, [`keep ${PATH}`]);
    await namespaces.apply(virtualIP(["10.0.1.12"]), PATH);
    const all = ["keep", "repeat", "close"].map((what) => `${what} ${PATH}`);
    assert.deepEqual(namespaces.unanswered, all);
  });

  it("keep no packets for a container that ends while they are read back", async () => {
    const namespaces = new Namespaces();
    Object.defineProperty(namespaces, "listing", { get: () => void namespaces.apply([]) });
    await namespaces.apply(
      virtualIP([]).map((one) => ({ ...one, awaited: true as const })),
      PATH,
    );
    assert.deepEqual(namespaces.unanswered, []);
  });

  it("are written as soon as the Engine has made the namespace", async () => {
    const namespaces = new Namespaces();
    const list = virtualIP(["10.0.1.11"]);
    await namespaces.apply(list, OTHER);
    assert.deepEqual(namespaces.transactions, []);
    namespaces.there.add(OTHER);
    namespaces.waiting.get(OTHER)?.();
    await namespaces.apply(list, OTHER);
    assert.deepEqual(namespaces.changed, [OTHER]);
  });

  it("do not wait for a container that was removed or never starts", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP([]), PATH, OTHER);
    await namespaces.apply(virtualIP([]));
    assert.equal(namespaces.waiting.size, 0);
    await namespaces.sandboxes.stop();
    assert.deepEqual(namespaces.changed, [PATH]);
  });

  it("need deletions of flows to removed endpoints, and of earlier flows", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP(["10.0.1.11", "10.0.1.12"]), PATH);
    assert.deepEqual(namespaces.forgotten.splice(0), [
      { kind: "unforwarded-to", address: "10.0.1.2" },
    ]);
    await namespaces.apply(virtualIP(["10.0.1.11"], ["10.0.1.12"]), PATH);
    assert.deepEqual(namespaces.forgotten.splice(0), []);
    assert.deepEqual(namespaces.released, [], "who drains still serves");
    await namespaces.apply(virtualIP([]), PATH);
    assert.deepEqual(namespaces.released, ["10.0.1.12", "10.0.1.11"]);
    assert.deepEqual(namespaces.forgotten, []);
  });

  it("may be removed without ending TCP connections, but half-open ones are deleted", async () => {
    const namespaces = new Namespaces();
    const other = { address: "10.0.1.3", live: ["10.0.1.13"], draining: ["10.0.1.14"] };
    await namespaces.apply([...virtualIP(["10.0.1.11"], ["10.0.1.12"]), other], PATH);
    namespaces.forgotten.splice(0);
    await namespaces.apply([{ ...other, draining: [] }], PATH);
    assert.deepEqual(namespaces.released, ["10.0.1.14"]);
    const left = ["10.0.1.12", "10.0.1.11"].flatMap((address): Forget[] => [
      { kind: "half-open-to", address },
    ]);
    assert.deepEqual(namespaces.forgotten, left);
    await namespaces.apply([], PATH);
    assert.deepEqual(namespaces.released, ["10.0.1.14"]);
  });

  it("have their UDP flows reviewed when an endpoint stops being live, and only then", async () => {
    const namespaces = new Namespaces();
    const [one, two, client] = ["10.0.1.11", "10.0.1.12", { address: "10.0.1.50", port: 4000 }];
    const flow = (server: string, target: string): Flow => ({
      client,
      replyTo: client,
      server: { address: server, port: 53 },
      target: { address: target, port: 53 },
    });
    const flows = [
      flow("10.0.1.2", one),
      flow("10.0.1.2", two),
      flow(two, two),
      flow("127.0.0.11", "127.0.0.1"),
    ];
    const verdictsAfter = async (list: readonly VirtualIP[]) => {
      await namespaces.apply(list, PATH);
      return namespaces.reviews.splice(0).flatMap((verdictOn) => flows.map(verdictOn));
    };
    await verdictsAfter(virtualIP([one]));
    assert.deepEqual(await verdictsAfter(virtualIP([one, two])), []);
    const other = { address: "10.0.1.3", live: [two], draining: [] };
    assert.deepEqual(await verdictsAfter([...virtualIP([one]), other]), [
      "keep",
      "retire",
      "keep",
      "keep",
    ]);
    assert.deepEqual(await verdictsAfter([other]), ["retire", "retire", "keep", "keep"]);
  });

  it("change in all containers before the UDP flows of a draining endpoint are reviewed", async () => {
    const namespaces = new Namespaces();
    const paths = Array.from({ length: 30 }, (_, at) => `${OTHER}${at}`);
    for (const path of paths) namespaces.there.add(path);
    await namespaces.apply(virtualIP(["10.0.1.11"]), ...paths);
    namespaces.transactions.splice(0);
    const changedAtReview: number[] = [];
    namespaces.onReview = () => changedAtReview.push(namespaces.changed.length);
    await namespaces.apply(virtualIP([], ["10.0.1.11"]), ...paths);
    assert.equal(changedAtReview.length, paths.length);
    // The last eight transactions may still run.
    assert.ok(Math.min(...changedAtReview) >= paths.length - 8, changedAtReview.join());
  });

  it("are read back and written again after a failure, and one container does not delay others", async () => {
    const namespaces = new Namespaces();
    namespaces.refusals = 1;
    await namespaces.apply(virtualIP([]), PATH);
    assert.deepEqual(namespaces.changed, [PATH]);
    namespaces.refusals = 2;
    namespaces.there.add(OTHER);
    await namespaces.apply(virtualIP(["10.0.1.11"]), PATH);
    assert.deepEqual(namespaces.changed, [PATH]);
    await namespaces.apply(virtualIP(["10.0.1.11"]), PATH, OTHER);
    assert.deepEqual(namespaces.changed, [PATH, PATH, OTHER]);
  });

  it("are a problem of the node while a container lacks them", async () => {
    const namespaces = new Namespaces();
    const { sandboxes } = namespaces;
    const seen: (readonly string[])[] = [];
    sandboxes.watchProblems(() => seen.push(sandboxes.problems));
    namespaces.refusals = Number.POSITIVE_INFINITY;
    const list = virtualIP([]);
    await namespaces.apply(list, PATH);
    await namespaces.apply(list, PATH);
    namespaces.refusals = 0;
    await namespaces.apply(list, PATH);
    assert.deepEqual(seen, [["1 container reaches no virtual IP: refused"], []]);
  });

  it("are restored after a deletion", async () => {
    const namespaces = new Namespaces();
    await namespaces.apply(virtualIP(["10.0.1.11"]), PATH);
    assert.deepEqual(
      await namespaces.sandboxes.audit(),
      [],
      "read back so lately, it is not read again",
    );
    namespaces.clock.advance(60_000);
    const drifts = await namespaces.sandboxes.audit();
    assert.match(drifts[0]?.text ?? "", /in the container .*a1: table inet weft_vip was missing/);
    assert.equal(namespaces.transactions.length, 2);
  });
});
