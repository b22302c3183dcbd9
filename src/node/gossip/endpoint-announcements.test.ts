import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { PortProtocol } from "../../shared/cluster/objects/ports.ts";
import {
  ANNOUNCED_STATES,
  type AnnouncedEndpoint,
  type AnnouncementTable,
  decodeAnnouncements,
  ENDPOINTS_MAX,
  type EndpointAnnouncement,
  encodeAnnouncement,
  hashOfAnnouncements,
  isNewer,
  mergeAnnouncement,
} from "./endpoint-announcements.ts";
import { EndpointBook } from "./endpoint-book.ts";
import { Fields } from "./messages.ts";
import { DecodeError, PackedReader, packFields } from "./msgpack.ts";
import { announcedEndpoints } from "./testing/announced-endpoints.ts";

const portsOf = (...protocols: readonly PortProtocol[]) =>
  fc.array(
    fc.record(
      {
        protocol: fc.constantFrom(...protocols),
        publishedPort: fc.nat(65_535),
        targetPort: fc.nat(65_535),
      },
      { noNullPrototype: true },
    ),
    { maxLength: 2 },
  );
const endpoint: fc.Arbitrary<AnnouncedEndpoint> = fc.record(
  {
    taskID: fc.constantFrom("t1", "t2", "t3"),
    state: fc.constantFrom(...ANNOUNCED_STATES),
    addresses: fc.array(
      fc.record(
        { vni: fc.nat(9_000), address: fc.constantFrom("10.0.9.7", "10.255.0.9", "fd00::1:9") },
        { noNullPrototype: true },
      ),
      { maxLength: 2 },
    ),
    // SCTP ports come last.
    ports: fc.tuple(portsOf("tcp", "udp"), portsOf("sctp")).map((lists) => lists.flat()),
    ipv6Ports: fc.subarray(["tcp/80", "udp/65535", "tcp/0", "sctp/80"]),
  },
  { noNullPrototype: true },
);
const announcement: fc.Arbitrary<EndpointAnnouncement> = fc.record(
  {
    node: fc.constantFrom("n1", "n2", "n3"),
    epoch: fc.nat(2),
    version: fc.nat(3),
    endpoints: fc.array(endpoint, { maxLength: 3 }),
  },
  { noNullPrototype: true },
);
/** Later than all epochs in these tests. */
const NOW = 1_000;

const gone = (made: EndpointBook, node: string) =>
  made.announcedBy(node).flatMap(({ state, taskID }) => (state === "gone" ? [taskID] : []));

function book(node: string, epoch: number): EndpointBook {
  const made = new EndpointBook(node, epoch);
  made.setNodes(["a", "b"]);
  return made;
}

const merged = (all: readonly EndpointAnnouncement[]) =>
  all.reduce<AnnouncementTable>((table, each) => mergeAnnouncement(table, each), new Map());
const sorted = (table: AnnouncementTable) => [...table].sort(([a], [b]) => (a < b ? -1 : 1));

test("order, repetition and grouping of announcements make no difference", async () => {
  const shuffled = fc
    .array(announcement, { maxLength: 12 })
    .chain((all) =>
      fc.tuple(fc.constant(all), fc.shuffledSubarray([...all, ...all], { minLength: 0 })),
    );
  await fc.assert(
    fc.property(shuffled, ([all, some]) => {
      assert.deepEqual(sorted(merged([...some, ...all])), sorted(merged(all)));
      assert.deepEqual(sorted(merged([...all, ...some])), sorted(merged(all.toReversed())));
    }),
  );
});

test("announcements survive encoding, and other bytes are a DecodeError", async () => {
  await fc.assert(
    fc.property(fc.array(announcement), (all) => {
      assert.deepEqual(decodeAnnouncements(Buffer.concat(all.map(encodeAnnouncement))), all);
    }),
  );
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
      try {
        decodeAnnouncements(Buffer.from(bytes));
      } catch (error) {
        assert.ok(error instanceof DecodeError);
      }
    }),
  );
  const noText = Buffer.alloc(255, 0xff);
  const bad: readonly [string, unknown][] = [
    ["no list", 7],
    ["too short", [Buffer.from("t1"), 0]],
    ["a word that nobody knows", [Buffer.from("t1"), 3, [], [], []]],
    ["an address of three bytes", [Buffer.from("t1"), 2, [[4_096, Buffer.alloc(3)]], [], []]],
    ["a network beyond 24 bits", [Buffer.from("t1"), 2, [[2 ** 24, Buffer.alloc(4)]], [], []]],
    ["a port that is none", [Buffer.from("t1"), 2, [], [[0, 65_536, 80]], []]],
    ["sctp", [Buffer.from("t1"), 2, [], [[2, 80, 80]], []]],
    ["an IPv6 port that is none", [Buffer.from("t1"), 2, [], [], [Buffer.from("tcp/65536")]]],
    ["too many places", [Buffer.from("t1"), 2, Array(17).fill([1, Buffer.alloc(4)]), [], []]],
    ["a task's ID that is no text, and longer when it is passed on", [noText, 0, [], [], []]],
    ["a task's ID that is a packet long", [Buffer.alloc(1_000), 0, [], [], []]],
  ];
  for (const [name, each] of bad) {
    const bytes = packFields({ Endpoints: [each as never], Epoch: 1, Node: "n1", Version: 1 });
    assert.throws(() => decodeAnnouncements(bytes), DecodeError, name);
  }
});

test("SCTP ports do not change the fields that nodes compare", () => {
  const at = { taskID: "t1", state: "ready", addresses: [] } as const;
  const tcp = { protocol: "tcp", publishedPort: 80, targetPort: 80 } as const;
  const plain = { ...at, ports: [tcp], ipv6Ports: ["tcp/80"] };
  const whole = {
    ...at,
    ports: [tcp, { ...tcp, protocol: "sctp" as const }],
    ipv6Ports: ["tcp/80", "sctp/80"],
  };
  const announcement = { node: "n1", epoch: 1, version: 1 };
  const [before, after] = [plain, whole].map((one) => ({ ...announcement, endpoints: [one] }));
  assert.ok(before && after);
  assert.deepEqual(hashOfAnnouncements([after]), hashOfAnnouncements([before]));
  const [fields, known] = [after, before].map((one) =>
    Fields.read(new PackedReader(encodeAnnouncement(one))),
  );
  assert.deepEqual(fields?.list("Endpoints", 1), known?.list("Endpoints", 1));
  // The complete one replaces the one that such a node has passed on, and not the reverse.
  assert.deepEqual([isNewer(after, before), isNewer(before, after)], [true, false]);
});

test("gone endpoints come first when there is not room for all", () => {
  const tasks = (kind: string) =>
    Array.from({ length: ENDPOINTS_MAX / 2 }, (_, index) => `${kind}${index}`);
  const long = book("a", 1);
  const other = book("b", 1);
  long.setOwn(announcedEndpoints({ ready: tasks("r"), draining: tasks("d"), gone: tasks("g") }));
  other.learn(long.state(), NOW);
  const received = other.announcedBy("a");
  assert.equal(received.length, ENDPOINTS_MAX);
  assert.equal(gone(other, "a").length, ENDPOINTS_MAX / 2);
  assert.ok(received.every(({ state }) => state !== "ready"));
});

test("state, addresses, networks and ports survive encoding", () => {
  const ready: AnnouncedEndpoint = {
    taskID: "t1",
    state: "ready",
    addresses: [
      { vni: 4_096, address: "10.255.0.9" },
      { vni: 4_097, address: "fd00::9" },
    ],
    ports: [{ protocol: "udp", publishedPort: 32_001, targetPort: 53 }],
    ipv6Ports: ["udp/53"],
  };
  const [a, b] = [book("a", 5), book("b", 7)];
  b.learn(a.setOwn([ready]) ?? Buffer.alloc(0), NOW);
  assert.deepEqual(b.announcedBy("a"), [ready]);
  assert.deepEqual(a.announcedBy("a"), [ready]);
});

test("books that exchange announcements agree, and nothing is forwarded twice", () => {
  const [a, b] = [book("a", 5), book("b", 5)];
  const payload = a.setOwn(announcedEndpoints({ gone: ["t2", "t1"] }));
  assert.ok(payload);
  assert.equal(
    a.setOwn(announcedEndpoints({ gone: ["t1", "t2"] })),
    undefined,
    "the same again is no change",
  );
  assert.equal(b.learn(payload, NOW).length, 1);
  assert.deepEqual(b.learn(payload, NOW), []);
  assert.deepEqual(gone(b, "a"), ["t1", "t2"]);
  a.setOwn([]);
  b.learn(a.state(), NOW);
  assert.deepEqual(gone(b, "a"), []);
  assert.deepEqual(b.learn(Buffer.from("of another program"), NOW), []);
});

test("a node whose clock went back still replaces its earlier announcements", () => {
  const [before, after, other] = [book("a", 900), book("a", 100), book("b", 1)];
  other.learn(before.setOwn(announcedEndpoints({ gone: ["t1"] })) ?? Buffer.alloc(0), NOW);
  after.learn(other.state(), NOW);
  other.learn(after.state(), NOW);
  assert.deepEqual(gone(other, "a"), []);
});

test("a list that is too long for a packet is sent in an exchange", () => {
  const long = book("a", 1);
  const many = Array.from({ length: 100 }, (_, index) => `task-${"0".repeat(18)}${index}`);
  assert.equal(long.setOwn(announcedEndpoints({ gone: many })), undefined);
  const other = book("b", 1);
  other.learn(long.state(), NOW);
  assert.equal(gone(other, "a").length, 100);
});

test("a digest shows how many announcements are missing, and whether everything else is equal", () => {
  const [a, b] = [book("a", 5), book("b", 7)];
  assert.deepEqual(b.compare("a", a.digest()), { lag: 0, agrees: true });
  const payload = a.setOwn(announcedEndpoints({ gone: ["t1"] }));
  a.setOwn(announcedEndpoints({ gone: ["t1"], draining: ["t2"] }));
  assert.deepEqual(b.compare("a", a.digest()), { lag: 2, agrees: false });
  b.learn(payload ?? Buffer.alloc(0), NOW);
  assert.deepEqual(b.compare("a", a.digest()), { lag: 1, agrees: false });
  b.learn(a.state(), NOW);
  assert.deepEqual(b.compare("a", a.digest()), { lag: 0, agrees: true });
  assert.deepEqual(a.compare("b", b.digest()), { lag: 0, agrees: true });
  assert.equal(b.compare("a", Buffer.from([1, 2, 3])), undefined, "serf's coordinates are none");
});

test("announcements of nodes that the managers do not list are refused, and earlier ones are dropped", () => {
  const [a, b] = [book("a", 5), book("b", 7)];
  const payload = a.setOwn(announcedEndpoints({ gone: ["t1"] })) ?? Buffer.alloc(0);
  b.setNodes(["b"]);
  assert.deepEqual(b.learn(payload, NOW), []);
  b.setNodes(["a", "b"]);
  assert.equal(b.learn(payload, NOW).length, 1);
  b.setNodes(["b"]);
  assert.deepEqual(gone(b, "a"), []);
});

test("books that exchange their whole state agree in the end, whatever was lost before", async () => {
  const step = fc.record({
    who: fc.nat(2),
    tasks: fc.subarray(["t1", "t2", "t3"]),
    lost: fc.subarray([0, 1, 2]),
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), (steps) => {
      const names = ["a", "b", "c"];
      const books = names.map((name, index) => new EndpointBook(name, index));
      for (const each of books) each.setNodes(names);
      for (const { who, tasks, lost } of steps) {
        const payload = books[who]?.setOwn(
          announcedEndpoints({ gone: tasks, draining: tasks.slice(1) }),
        );
        if (payload === undefined) continue;
        for (const [index, other] of books.entries()) {
          if (index !== who && !lost.includes(index)) other.learn(payload, NOW);
        }
      }
      for (const one of books) for (const other of books) other.learn(one.state(), NOW);
      for (const [index, one] of books.entries()) {
        for (const other of books) {
          if (other === one) continue;
          const found = other.compare(names[index] ?? "", one.digest());
          assert.deepEqual(found, { lag: 0, agrees: true });
        }
      }
    }),
  );
});

test("a node replaces announcements made in its name, and one from the far future is ignored", () => {
  const [a, b] = [book("a", 5), book("b", 7)];
  const lie = (epoch: number) =>
    encodeAnnouncement({
      node: "a",
      epoch,
      version: 9,
      endpoints: announcedEndpoints({ gone: ["t1"] }),
    });
  b.learn(lie(2 ** 48), NOW);
  b.learn(lie(NOW + 4_000_000), NOW);
  assert.deepEqual(gone(b, "a"), []);
  b.learn(lie(NOW), NOW);
  assert.deepEqual(gone(b, "a"), ["t1"]);
  const [refutation] = a.learn(lie(NOW), NOW);
  b.learn(refutation?.payload ?? Buffer.alloc(0), NOW);
  assert.deepEqual(gone(b, "a"), []);
  assert.deepEqual(b.compare("a", a.digest()), { lag: 0, agrees: true });
});
