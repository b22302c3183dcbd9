import assert from "node:assert/strict";
import { test } from "node:test";
import type { PortProtocol, Task } from "../../../../shared/cluster/objects.ts";
import { makeTask } from "../../testing/fakes.ts";
import type { BoundSocket } from "../task-sockets.ts";
import { comparePorts } from "./port-comparison.ts";

/** The task has the address 10.0.0.1 in the ingress network. */
function publishing(protocol: PortProtocol, targets: readonly number[]): Task {
  const ports = targets.map(
    (targetPort) => ({ protocol, targetPort, publishMode: "host" }) as const,
  );
  return makeTask("t1", { endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } });
}

function at(address: string, port = 80, protocol: PortProtocol = "tcp"): BoundSocket {
  return { protocol, port, address };
}

/** "served", or what listens instead. */
function outcome(sockets: readonly BoundSocket[], task = publishing("tcp", [80])): string {
  const { unserved, instead } = comparePorts(task, sockets);
  const texts = instead.map(({ protocol, port, onlyAt = "*" }) => `${onlyAt} ${port}/${protocol}`);
  return unserved.length === 0 ? "served" : texts.join(", ");
}

const cases: readonly [string, readonly BoundSocket[], string][] = [
  ["any IPv4 address", [at("0.0.0.0"), at("127.0.0.1")], "served"],
  ["any address of both families", [at("::")], "served"],
  ["the address in the ingress network", [at("10.0.0.1")], "served"],
  ["loopback", [at("127.0.0.1"), at("::1")], "::1 80/tcp, 127.0.0.1 80/tcp"],
  ["another network's address", [at("10.0.9.1")], "10.0.9.1 80/tcp"],
  ["IPv6 alone", [{ ...at("::"), isIPv6Only: true }], ":: 80/tcp"],
  ["the other protocol", [at("::", 9), at("::", 80, "udp")], "* 80/udp, * 9/tcp"],
  ["one port twice", [at("0.0.0.0", 9), { ...at("::", 9), isIPv6Only: true }], "* 9/tcp"],
  ["the resolvers' address", [at("127.0.0.11", 41_000), at("127.0.0.11", 99, "udp")], ""],
  ["a client's port", [at("::", 50_051), at("0.0.0.0", 45_000, "udp")], "* 50051/tcp"],
];
for (const [name, sockets, expected] of cases) {
  test(`target port 80 with sockets at ${name}: "${expected}"`, () => {
    assert.equal(outcome(sockets), expected);
  });
}

test("a task in the host's network is reached at any address, and other programs are not named", () => {
  const task = publishing("tcp", [80]);
  const spec = { ...task.spec, networks: [{ target: "host" }] };
  const onHost = { ...task, spec, networksAttachments: [] } as Task;
  assert.equal(outcome([at("192.168.1.5")], onHost), "served");
  assert.equal(outcome([at("127.0.0.1"), at("::", 22)], onHost), "127.0.0.1 80/tcp");
});

test("many ports become few ranges, and the lists have limits", () => {
  const ports = Array.from({ length: 10_000 }, (_, index) => 1_000 + index);
  const task = publishing("sctp", [...ports, 1_000]);
  const range = (first: number, last: number) => ({ protocol: "sctp", first, last });
  assert.deepEqual(comparePorts(task, [at("::", 1_500, "sctp")]), {
    served: [range(1_500, 1_500)],
    unserved: [range(1_000, 1_499), range(1_501, 10_999)],
    instead: [],
  });
  const sockets = ports.map((port) => at("::", port, port % 2 === 0 ? "sctp" : "tcp"));
  const { served, unserved, instead } = comparePorts(task, sockets);
  assert.deepEqual([served.length, unserved.length, instead.length], [16, 16, 8]);
});
