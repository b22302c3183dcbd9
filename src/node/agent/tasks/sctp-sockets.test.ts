import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeSCTP } from "./sctp-sockets.ts";

const ANY6 = "0000:0000:0000:0000:0000:0000:0000:0000";
const LOOPBACK6 = "0000:0000:0000:0000:0000:0000:0000:0001";

/** A row of /proc/net/sctp/eps. */
const endpoint = (port: number, ...addresses: readonly string[]) =>
  `ffff8e1c ffff8e2a 2   10  29   ${port}     0 21874 ${addresses.join(" ")} `;
/** A row of /proc/net/sctp/assocs. The primary addresses have an asterisk. */
const association = (port: number, remote: string) =>
  `ffff8e1c ffff8e2a 2   1   3  0       7        0        0       0 21874 ${port}    40001  *10.255.0.9 10.0.1.5 <-> *${remote} 172.17.0.1 \t    7500    10    10   10    0    0        0        1        0   212992   212992`;
const table = (...rows: readonly string[]) => ["HEADING", ...rows, ""].join("\n");

test("SCTP servers are those that other hosts reach, with IPv6 if they listen on it", () => {
  const rows = [
    ...[endpoint(80, "0.0.0.0"), endpoint(90, ANY6), endpoint(81, "127.0.0.1")],
    ...[endpoint(82, LOOPBACK6), endpoint(83, "127.0.0.1", "10.255.0.9")],
  ];
  const { served } = decodeSCTP(table(...rows), "");
  assert.deepEqual(
    served.map(({ port, isIPv6 }) => [port, isIPv6]),
    [
      [80, false],
      [90, true],
      [83, false],
    ],
  );
});

test("SCTP associations from outside belong to the task's port", () => {
  const rows = [association(80, "192.168.99.200"), association(80, "127.0.0.1")];
  const { associations } = decodeSCTP("", table(...rows));
  assert.deepEqual([...associations], [[80, new Set(["192.168.99.200/40001"])]]);
});
