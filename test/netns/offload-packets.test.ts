/** Single packets through the programs of flow offload, with conntrack's entry in each state. It loads all these programs. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { before, describe, it } from "node:test";
import { silentLogger } from "../../src/base/logger.ts";
import type { ReasonCount } from "../../src/base/metrics/meters.ts";
import koffi from "../../src/kernel/system/koffi.ts";
import {
  type AttachPoints,
  NO_ATTACH_POINTS,
} from "../../src/node/datapath/offload/attach-points.ts";
import { loadOffload, Offload } from "../../src/node/datapath/offload/offload.ts";
import { FrameForwarder } from "../../src/node/datapath/overlay/frame-forwarder.ts";
import { makeView } from "../../src/node/datapath/testing/datapath-views.ts";
import type { REASONS } from "../../src/shared/mesh/offload-reasons.ts";
import { noFastPath } from "../support/kernel-release.ts";
import { whyNot } from "./datapath/lab.ts";
import { frameOf, runProgram, type Segment } from "./fast-path/single-packets.ts";

const CLONE_NEWNET = 0x40000000;
const HOST = "192.168.99.100";
const CLIENT = "192.168.99.200";
const TASK = "10.255.0.9";
/** All links have one MAC address, and all neighbours another. */
const OWN_MAC = "02:00:00:00:00:01";
const NEIGHBOUR_MAC = "02:00:00:00:00:02";
const NETWORK = [
  ...["eth0", "wv9"].map(
    (link) => `link add ${link} address ${OWN_MAC} up type veth peer name ${link}p`,
  ),
  ...["lo", "eth0p", "wv9p"].map((link) => `link set ${link} up`),
  `address add ${HOST}/24 dev eth0`,
  `route add ${TASK} dev wv9`,
  "route add blackhole 203.0.113.0/24",
  `neighbour add ${CLIENT} lladdr ${NEIGHBOUR_MAC} dev eth0`,
  `neighbour add ${TASK} lladdr ${NEIGHBOUR_MAC} dev wv9`,
];
const PLACES: AttachPoints = {
  ...NO_ATTACH_POINTS,
  ingress: new Map([
    ["eth0", "weft_client"],
    ["wv9", "weft_task"],
  ]),
};
const DAYS_S = 432_000;
/** A timeout that the programs never set. */
const UNCHANGED_S = 100_000;
/** The time between setting a timeout and reading it, on a busy machine. */
const ELAPSED_S_MAX = 30;

type Reason = keyof typeof REASONS;
type Sender = "client" | "task";
type Packet = Omit<Segment, "from" | "to">;

interface Entry {
  readonly state?: string;
  readonly leftS?: number;
  readonly client?: string;
  readonly more?: readonly string[];
}

const ACK: Packet = { flags: ["ACK"] };
const DATA: Packet = { flags: ["ACK"], data: 100 };
const FIN: Packet = { flags: ["FIN", "ACK"] };
const RESET: Packet = { flags: ["RST", "ACK"] };
const SYN: Packet = { flags: ["SYN"] };

/** Packets of an established connection: the timeout before, the reason, and the timeout after. */
const ESTABLISHED: readonly (readonly [string, Sender, Packet, number, Reason, number])[] = [
  ["data renews the entry", "client", DATA, UNCHANGED_S, "forwarded", DAYS_S],
  ["data has to be acknowledged", "task", DATA, UNCHANGED_S, "forwarded", 600],
  ["acknowledgement renews the entry", "client", ACK, 600, "forwarded", DAYS_S],
  ["acknowledgement renews the entry", "task", ACK, UNCHANGED_S, "forwarded", DAYS_S],
  ["reply reaches conntrack if that waits for it", "task", DATA, 300, "unacknowledged", 300],
  ["FIN reaches conntrack", "client", FIN, UNCHANGED_S, "closing", UNCHANGED_S],
  ["FIN reaches conntrack", "task", FIN, UNCHANGED_S, "closing", UNCHANGED_S],
  ["reset leaves ten seconds", "client", RESET, UNCHANGED_S, "forwarded", 10],
  ["reset leaves a second", "task", RESET, UNCHANGED_S, "forwarded", 1],
  ["refusal reaches the rules", "task", { ...RESET, sequence: 0 }, 500, "handshake", 500],
  ["answer to a forged reset keeps the entry", "task", ACK, 10, "forwarded", 600],
  ["SYN leaves an open connection alone", "client", SYN, UNCHANGED_S, "handshake", UNCHANGED_S],
  ["last hop reaches the rules", "client", { ...ACK, ttl: 1 }, 500, "header", 500],
];

const OTHER_STATES: Readonly<Record<string, Reason>> = {
  SYN_SENT: "handshake",
  SYN_RECV: "handshake",
  FIN_WAIT: "closing",
  CLOSE_WAIT: "closing",
  LAST_ACK: "closing",
  TIME_WAIT: "closing",
  CLOSE: "closing",
};

const skip = whyNot() || noFastPath();

describe("a single packet", { skip }, () => {
  let offload: Offload;
  let nextPort = 20_000;

  before(async () => {
    // This thread and the tools that it starts get a network namespace of their own.
    assert.equal(koffi.load("libc.so.6").func("int unshare(int flags)")(CLONE_NEWNET), 0);
    // The programs would count the links' own IPv6 multicast too.
    execFileSync("sysctl", ["-qw", "net.ipv6.conf.default.disable_ipv6=1"]);
    execFileSync("ip", ["-batch", "-"], { input: NETWORK.join("\n") });
    execFileSync("sysctl", ["-qw", "net.ipv4.ip_forward=1"]);
    // This loads the module whose functions the programs call.
    conntrack("-L");
    offload = new Offload({ ...(await loadOffload()), log: silentLogger });
    offload.apply(makeView(), PLACES);
    // The first answer registers the published port.
    const first = connection();
    assert.equal(first.send("client", ACK).reason, "other_port");
    first.send("task", ACK);
  });

  it("gets the addresses of its flow and correct checksums, in both directions", () => {
    const { send, client } = connection();
    const forwarded = (from: Segment["from"], to: Segment["to"]) =>
      frameOf(NEIGHBOUR_MAC, OWN_MAC, { ...DATA, from, to, ttl: 63 });
    assert.deepEqual(send("client", DATA).frame, forwarded(client, [TASK, 80]));
    assert.deepEqual(send("task", DATA).frame, forwarded([HOST, 8080], client));
  });

  for (const [behaviour, sender, packet, leftS, reason, afterS] of ESTABLISHED) {
    it(`in ESTABLISHED: the ${sender}'s ${behaviour}`, () => {
      const { send, timeoutS } = connection({ leftS });
      assert.equal(send(sender, packet).reason, reason);
      assertAbout(timeoutS(), afterS);
    });
  }

  it("that is a SYN ends the entry of a reset connection", () => {
    const { send } = connection();
    const sent = [RESET, SYN, ACK].map((packet) => send("client", packet).reason);
    assert.deepEqual(sent, ["forwarded", "handshake", "unknown_flow"]);
  });

  for (const [state, reason] of Object.entries(OTHER_STATES)) {
    it(`in ${state} reaches conntrack, whatever its flags`, () => {
      const { send, timeoutS } = connection({ state });
      for (const sender of ["client", "task"] as const) {
        for (const packet of [ACK, DATA, FIN, RESET])
          assert.equal(send(sender, packet).reason, reason);
      }
      assertAbout(timeoutS(), UNCHANGED_S);
    });
  }

  for (const [reason, entry] of [
    ["conntrack_mark", { more: ["--mark", "2"] }],
    ["no_neighbour", { client: "192.168.99.201" }],
    ["no_route", { client: "203.0.113.9" }],
  ] as const) {
    it(`reaches the rules in both directions, for the reason ${reason}`, () => {
      assert.deepEqual(reasonsOf(entry), [reason, reason]);
    });
  }

  it("reaches the rules if it is too long", () => {
    assert.equal(connection().send("task", { ...DATA, data: 1_461 }).reason, "mtu");
  });

  for (const [reason, places] of [
    ["other_link", { bridges: new Set(["eth0"]) }],
    ["mark_rule", { markRules: [2_000] }],
  ] as const) {
    it(`reaches the rules while the host gives the reason ${reason}`, () => {
      offload.apply(makeView(), { ...PLACES, ...places });
      const reasons = reasonsOf();
      offload.apply(makeView(), PLACES);
      assert.deepEqual([...reasons, ...reasonsOf()], [reason, reason, "forwarded", "forwarded"]);
    });
  }

  it("is counted by the programs of overlay networks too", async () => {
    const forwarder = await FrameForwarder.load();
    const frame = frameOf(OWN_MAC, NEIGHBOUR_MAC, { ...ACK, from: [CLIENT, 1], to: [HOST, 2] });
    assert.equal(runProgram(forwarder.fromTunnels, "eth0", frame).verdict, "next");
    assert.deepEqual(
      forwarder.reasons().filter(({ packets }) => packets > 0),
      [{ path: "overlays", reason: "tunnel_device", packets: 1 }],
    );
  });

  function reasonsOf(entry?: Entry): string[] {
    const { send } = connection(entry);
    return [send("client", DATA).reason, send("task", DATA).reason];
  }

  /** Adds an entry to conntrack for a connection to the published port 8080. */
  function connection(entry: Entry = {}) {
    const { state = "ESTABLISHED", leftS = UNCHANGED_S, more = [] } = entry;
    const client = [entry.client ?? CLIENT, nextPort++] as const;
    const ofClient = `-p tcp -s ${client[0]} --sport ${client[1]}`.split(" ");
    const rest = `-d ${HOST} --dport 8080 --dst-nat ${TASK}:80 -u SEEN_REPLY,ASSURED`.split(" ");
    conntrack("-I", ...ofClient, ...rest, "--state", state, "-t", `${leftS}`, ...more);
    return {
      client,
      /** 0 if the entry is gone. */
      timeoutS: () => Number(/^tcp +6 (\d+)/.exec(conntrack("-L", ...ofClient))?.[1] ?? 0),
      send: (sender: Sender, packet: Packet) =>
        sender === "client"
          ? run("weft_client", "eth0", { ...packet, from: client, to: [HOST, 8080] })
          : run("weft_task", "wv9", { ...packet, from: [TASK, 80], to: client }),
    };
  }

  /** Checks that the program counts the packet once, and leaves it unchanged unless it forwards it. */
  function run(program: string, link: string, segment: Segment) {
    const sent = frameOf(OWN_MAC, NEIGHBOUR_MAC, segment);
    const earlier = offload.reasons();
    const { verdict, frame } = runProgram(offload.program(program), link, sent);
    const [reason = "", ...others] = countedSince(earlier, offload.reasons());
    assert.deepEqual(others, []);
    if (reason === "forwarded") assert.equal(verdict, "redirect");
    else assert.deepEqual({ verdict, frame }, { verdict: "next", frame: sent });
    return { reason, frame };
  }
});

/** One reason for each packet. */
function countedSince(earlier: readonly ReasonCount[], later: readonly ReasonCount[]): string[] {
  return later.flatMap(({ reason, packets }, at) =>
    Array<string>(packets - (earlier[at]?.packets ?? 0)).fill(reason),
  );
}

function assertAbout(leftS: number, setS: number): void {
  assert.ok(leftS <= setS && leftS >= setS - ELAPSED_S_MAX, `${leftS} s are left of ${setS} s`);
}

function conntrack(...args: readonly string[]): string {
  return execFileSync("conntrack", args, { encoding: "utf8", stdio: "pipe" });
}
