/** Deletions of conntrack entries through netlink, checked with the conntrack tool. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { describe, it } from "node:test";
import { type Forget } from "../../src/kernel/conntrack/conntrack.ts";
import type { TrackedFlow } from "../../src/kernel/conntrack/tracked-flows.ts";
import { whyNot } from "./datapath/lab.ts";

const CONNTRACK = new URL("../../src/kernel/conntrack/conntrack-socket.ts", import.meta.url)
  .pathname;
const SOURCE = new URL("../../src/kernel/conntrack/flow-source.ts", import.meta.url).pathname;

/**
 * Runs in a namespace of its own. Makes flows, executes one list of deletions after the other, and prints the remaining
 * flows after each.
 */
const PROGRAM = `
import { execFileSync } from "node:child_process";
import { openConntrack } from ${JSON.stringify(CONNTRACK)};
const run = (tool, ...args) => execFileSync(tool, args, { encoding: "utf8", stdio: "pipe" });
const add = (protocol, from, port, to, status, more = [], asked = "192.0.2.1") =>
  run("conntrack", "-I", "-p", protocol, "-s", from, "-d", asked, "-q", from,
    ...(to === asked ? ["-r", to] : ["-g", to]),
    "--sport", "1000", "--dport", String(port), "--reply-port-src", String(port), "--reply-port-dst", "1000",
    "-t", "100", "-u", status, ...more);
run("ip", "link", "set", "lo", "up");
for (const address of ["192.0.2.1/32", "2001:db8::1/128"]) run("ip", "address", "add", address, "dev", "lo");
add("udp", "198.51.100.1", 53, "10.255.0.9", "SEEN_REPLY");
add("udp", "198.51.100.2", 53, "10.255.0.8", "SEEN_REPLY");
add("tcp", "198.51.100.3", 80, "10.255.0.9", "UNSET", ["--state", "SYN_SENT"]);
add("tcp", "198.51.100.4", 80, "10.255.0.9", "SEEN_REPLY", ["--state", "ESTABLISHED"]);
add("tcp", "198.51.100.5", 80, "10.255.0.8", "UNSET", ["--state", "SYN_SENT"]);
add("udp", "198.51.100.6", 53, "192.0.2.1", "UNSET");
add("udp", "198.51.100.7", 54, "192.0.2.1", "UNSET");
add("udp", "198.51.100.0", 53, "203.0.113.1", "SEEN_REPLY", [], "203.0.113.1");
const add6 = (protocol, from, to, status, more = []) =>
  run("conntrack", "-I", "-p", protocol, "-s", from, "-d", "2001:db8::1", "-q", from,
    ...(to === "2001:db8::1" ? ["-r", to] : ["-g", to]),
    "--sport", "1000", "--dport", "53", "--reply-port-src", "53", "--reply-port-dst", "1000",
    "-t", "100", "-u", status, ...more);
add6("udp", "2001:db8:51::8", "fd12::aff:9", "SEEN_REPLY");
add6("tcp", "2001:db8:51::9", "fd12::aff:9", "UNSET", ["--state", "SYN_SENT"]);
add6("udp", "2001:db8:51::a", "2001:db8::1", "UNSET");
add6("udp", "2001:db8:51::b", "fd12::aff:8", "SEEN_REPLY");
// Debian 11's tool lists only one family at a time.
const listed = () => ["ipv4", "ipv6"].map((family) => run("conntrack", "-L", "-f", family)).join("");
const left = () => [...listed().matchAll(/src=(?:198\\.51\\.100\\.|2001:db8:51::)(\\w)/g)].map((m) => m[1]).sort().join("");
const [flowsAWalk, lists, review] = process.argv.slice(1);
const conntrack = await openConntrack(undefined, Number(flowsAWalk));
if (review !== undefined) {
  const { ports, verdicts } = JSON.parse(review);
  const scope = ports === undefined ? "all" : { ports: new Set(ports) };
  await conntrack.reviewUDP(scope, ({ client }) => verdicts[client.address.at(-1)] ?? "keep");
  const retired = listed().split("\\n").filter((line) => line.includes("zone-orig="));
  console.log(JSON.stringify([left(), retired.map((line) => /src=\\S*(\\w) /.exec(line)[1]).sort().join("")]));
  await conntrack.close();
  process.exit(0);
}
const told = [left()];
for (const forget of JSON.parse(lists)) {
  if (typeof forget[0] === "string") told.push(await conntrack.release(forget));
  else await conntrack.forget(forget);
  told.push(left());
}
await conntrack.close();
console.log(JSON.stringify(told));
`;

/** Values of `flowsAWalk`: one list with deletions by entry, or filtered deletions by the kernel. */
const WAYS = [4_000, 0];

/** A list of addresses means removed tasks. For these, the number of woken clients comes before the remaining flows. */
function leftAfter(lists: readonly (readonly (Forget | string)[])[]): unknown {
  return toldBy(JSON.stringify(lists));
}

/** Both ways must have the same result. */
function toldBy(...args: readonly string[]): unknown {
  const [told, ...others] = WAYS.map((flowsAWalk): unknown => {
    const program = ["-n", process.execPath, "--input-type=module", "-e", PROGRAM];
    const argv = [...program, String(flowsAWalk), ...args];
    return JSON.parse(execFileSync("unshare", argv, { encoding: "utf8" }));
  });
  for (const other of others) assert.deepEqual(other, told);
  return told;
}

describe("conntrack in process", { skip: whyNot() }, () => {
  it("deletes only matching entries", () => {
    const left = leftAfter([
      [{ kind: "half-open-to", address: "10.255.0.9" }],
      [{ kind: "unforwarded-to", address: "192.0.2.1" }],
      [{ kind: "all-to", address: "10.255.0.9" }],
      [{ kind: "all-to", address: "10.255.0.77" }],
      [{ kind: "half-open-to", address: "fd12::aff:9" }],
      [{ kind: "all-to", address: "fd12::aff:8" }],
    ]);
    // Clients by the last part of their address.
    assert.deepEqual(left, [
      ...["0123456789ab", "012456789ab", "0124589ab", "02589ab", "02589ab", "0258ab", "0258a"],
    ]);
  });

  it("deletes all flows to removed tasks, and wakes clients of their connections", () => {
    const left = leftAfter([["10.255.0.9", "fd12::aff:9"], ["10.255.0.77"]]);
    assert.deepEqual(left, ["0123456789ab", 1, "02567ab", 0, "02567ab"]);
  });

  it("deletes more entries than fit into one call", () => {
    const nobody = Array.from({ length: 35 }, (_, n) => `10.255.1.${n}`);
    const addresses = ["10.255.0.9", ...nobody, "10.255.0.8"];
    const left = leftAfter([addresses.map((address) => ({ kind: "all-to", address }))]);
    assert.deepEqual(left, ["0123456789ab", "06789ab"]);
  });

  it("deletes several kinds of IPv6 flows at once, and no others", () => {
    const left = leftAfter([
      [
        { kind: "half-open-to", address: "fd12::aff:8" },
        { kind: "half-open-to", address: "fd12::aff:9" },
        { kind: "half-open-to", address: "10.255.0.8" },
      ],
      [
        { kind: "all-to", address: "fd12::aff:9" },
        { kind: "half-open-to", address: "2001:db8::1" },
      ],
    ]);
    assert.deepEqual(left, ["0123456789ab", "01234678ab", "0123467ab"]);
  });

  it("deletes and retires the UDP entries that a review rejects, IPv4 and IPv6", () => {
    const verdicts = { 1: "retire", 4: "delete", 6: "delete", a: "delete", b: "retire" };
    // The last port is that of the replies' destination.
    for (const ports of [undefined, [53], [1000]])
      assert.deepEqual(toldBy("[]", JSON.stringify({ ports, verdicts })), ["012345789b", "1b"]);
  });
});

/** Makes flows, lists them, ends them, and prints the events. */
const COUNTING = `
import { execFileSync } from "node:child_process";
import { openFlowSource } from ${JSON.stringify(SOURCE)};
const run = (...args) => execFileSync("conntrack", args, { encoding: "utf8", stdio: "pipe" });
const add = (protocol, from, to, asked, port, forwarded, more = []) =>
  run("-I", "-p", protocol, "-s", from, "-d", to, "-q", from, ...forwarded, "--sport", "1000", "--dport", String(asked),
    "--reply-port-src", String(port), "--reply-port-dst", "1000", "-t", "100", "-u", "SEEN_REPLY", ...more);
const source = openFlowSource();
const tcp = ["--state", "ESTABLISHED"];
add("tcp", "198.51.100.1", "192.0.2.1", 8080, 80, ["-g", "10.255.0.9"], tcp);
add("tcp", "198.51.100.2", "192.0.2.1", 8080, 80, ["-r", "192.0.2.1"], tcp);
add("udp", "2001:db8:51::8", "2001:db8::1", 53, 53, ["-g", "fd12::aff:9"]);
const keys = (counts) => counts.filter(({ isAnswered }) => isAnswered).map(({ key }) => key).sort();
const told = { listed: keys(await source.list()), before: keys(source.ended(9).counts) };
run("-D", "-p", "tcp");
run("-D", "-f", "ipv6", "-p", "udp");
const { counts, isMore, isLossy } = source.ended(9);
console.log(JSON.stringify({ ...told, ended: keys(counts), isMore, isLossy, after: keys(await source.list()) }));
source.close();
`;

describe("the flow source", { skip: whyNot() }, () => {
  it("reports open and ended flows with DNAT", () => {
    const argv = ["-n", process.execPath, "--input-type=module", "-e", COUNTING];
    const told: unknown = JSON.parse(execFileSync("unshare", argv, { encoding: "utf8" }));
    const flows = ["tcp 8080 10.255.0.9", "udp 53 fd12::aff:9"];
    assert.deepEqual(told, {
      listed: flows,
      before: [],
      ended: flows,
      isMore: false,
      isLossy: false,
      after: [],
    });
  });
});

/** Makes a flow of each protocol, and prints the lists. */
const LISTING = `
import { execFileSync } from "node:child_process";
import { listFlows } from ${JSON.stringify(CONNTRACK)};
const add = (words) => execFileSync("conntrack", ("-I -t 100 " + words).split(" "), { stdio: "pipe" });
const ports = "--sport 1000 --dport 8080 --reply-port-src 80 --reply-port-dst 1000";
add("-p tcp -s 198.51.100.1 -d 192.0.2.1 -q 198.51.100.1 -g 10.255.0.9 -u SEEN_REPLY,ASSURED --state FIN_WAIT " + ports);
add("-p udp -s 2001:db8::8 -d 2001:db8::1 -q 2001:db8::8 -g fd12::aff:9 -u UNSET " + ports);
add("-p icmp -s 10.255.0.3 -d 10.255.0.2 --icmp-type 8 --icmp-code 0 --icmp-id 7");
console.log(JSON.stringify([await listFlows(["tcp", "sctp"]), await listFlows(["udp"]), await listFlows(["icmp"])]));
`;

describe("the list of flows", { skip: whyNot() }, () => {
  it("has the addresses, state and timeout of one protocol's flows", () => {
    const argv = ["-n", process.execPath, "--input-type=module", "-e", LISTING];
    const lists = JSON.parse(
      execFileSync("unshare", argv, { encoding: "utf8" }),
    ) as TrackedFlow[][];
    assert.deepEqual(
      lists.map(({ length }) => length),
      [1, 1, 1],
    );
    assert.partialDeepStrictEqual(lists.flat(), [
      {
        client: { address: "198.51.100.1", port: 1000 },
        server: { address: "192.0.2.1", port: 8080 },
        replyFrom: { address: "10.255.0.9", port: 80 },
        state: "FIN_WAIT",
        isAssured: true,
        isPing: false,
      },
      { replyFrom: { address: "fd12::aff:9" }, isAnswered: false, isAssured: false },
      { client: { address: "10.255.0.3" }, isPing: true },
    ]);
    assert.ok(lists.flat().every(({ leftS }) => leftS > 0 && leftS <= 100));
  });
});
