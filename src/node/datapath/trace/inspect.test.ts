import assert from "node:assert/strict";
import { it } from "node:test";
import { desired } from "../desired/desired.ts";
import { makeEndpoint, makeFacts, makeService, makeView } from "../testing/datapath-views.ts";
import { kernelMesh } from "./inspect.ts";

const FLOWS = `tcp      6 431999 ESTABLISHED src=1.1.1.1 dst=192.168.99.100 sport=1 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=1 [ASSURED] use=1
tcp      6 3599 CLOSE_WAIT src=1.1.1.1 dst=192.168.99.100 sport=2 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=2 [ASSURED] use=1
tcp      6 100 TIME_WAIT src=1.1.1.1 dst=192.168.99.100 sport=3 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=3 [ASSURED] use=1
tcp      6 119 FIN_WAIT src=1.1.1.1 dst=192.168.99.100 sport=4 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=4 [ASSURED] use=1
tcp      6 9 FIN_WAIT src=1.1.1.1 dst=192.168.99.100 sport=5 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=5 [ASSURED] use=1
tcp      6 431990 SYN_RECV src=1.1.1.1 dst=192.168.99.100 sport=6 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=6 [ASSURED] use=1
tcp      6 59 SYN_RECV src=1.1.1.1 dst=192.168.99.100 sport=7 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=7 use=1
tcp      6 9 ESTABLISHED src=1.1.1.1 dst=192.168.99.100 sport=8 dport=8080 src=10.255.0.9 dst=1.1.1.1 sport=80 dport=8 [ASSURED] use=1
`;

it("has the live endpoints of each port, all routed endpoints, and their connections", () => {
  const endpoints = [
    makeEndpoint({ address: "10.255.0.9", nodeIndex: 2 }),
    makeEndpoint({ address: "10.255.0.10", nodeIndex: 2, state: "draining" }),
  ];
  const view = makeView({ services: [makeService(8080, { endpoints })] });
  const { ports, routed, connections, revision } = kernelMesh(
    7,
    desired(view, makeFacts(view)),
    FLOWS,
  );
  assert.equal(revision, 7);
  assert.deepEqual(ports[0], { protocol: "tcp", publishedPort: 8080, live: ["10.255.0.9"] });
  assert.deepEqual([...routed].sort(), ["10.255.0.10", "10.255.0.9"]);
  assert.deepEqual(connections, { "10.255.0.9": 4 });
});
