import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  type EndpointState,
  endpointsOf,
  ingressOf,
  type Mesh,
} from "../../../shared/mesh/mesh.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeMeshService,
  makeOverlay,
  mapServices,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import { ANNOUNCED_STATES } from "../../gossip/endpoint-announcements.ts";
import { correctedMesh, type EndpointOverride } from "./corrected-mesh.ts";

type States = Readonly<Record<string, EndpointState>>;

/** One service in the ingress network and in an overlay network. */
function mesh(states: States): Mesh {
  const endpoints = Object.entries(states).map(([taskID, state]) =>
    makeMeshEndpoint({ taskID, state }),
  );
  const services = [makeMeshService({ endpoints })];
  return {
    revision: 5,
    nodes: [],
    networks: [makeIngress({ services }), makeOverlay({ services })],
  };
}
const announced = (words: Readonly<Record<string, EndpointOverride["state"]>>) =>
  new Map(Object.entries(words).map(([taskID, state]) => [taskID, { state }]));
const states = (endpoints: readonly { taskID: string; state: string }[] = []) =>
  endpoints.map(({ taskID, state }) => `${taskID} ${state}`);

test("nodes' reports change endpoints, but make ready only those that managers know as starting", () => {
  const known = mesh({ a: "live", b: "live", c: "starting", d: "starting", e: "draining" });
  const corrected = correctedMesh(
    known,
    announced({ a: "gone", b: "draining", c: "ready", e: "ready", x: "ready" }),
  );
  for (const network of corrected.networks) {
    const { endpoints = [] } = network.services[0] ?? {};
    const expected = ["b draining", "c live", "d starting", "e draining"];
    assert.deepEqual(states(endpoints), expected);
    const silent = endpoints.filter((endpoint) => endpoint.silent).map(({ taskID }) => taskID);
    assert.deepEqual(silent, ["b"], "half-open connections would wait for ever");
  }
});

test("the host-mode ports of a ready task are known, and those of a hidden one are not", () => {
  const port = { protocol: "udp", publishedPort: 32_001, targetPort: 53 } as const;
  const published = [{ taskID: "a", ...port, nodeIndex: 1 }];
  const known = mapServices(mesh({ b: "starting" }), (one) => ({ ...one, published }));
  const ipv6Ports = ["udp/53"];
  const ready = new Map([["b", { state: "ready" as const, ports: [port], ipv6Ports }]]);
  const corrected = correctedMesh(mesh({ a: "live", b: "starting" }), ready);
  assert.deepEqual(ingressOf(corrected).services[0]?.endpoints[1]?.ipv6Ports, ipv6Ports);
  const names = (overrides: ReadonlyMap<string, EndpointOverride>) =>
    ingressOf(correctedMesh(known, overrides)).services[0]?.published?.map(({ taskID }) => taskID);
  assert.deepEqual(names(ready), ["a", "b"]);
  assert.deepEqual(names(announced({ a: "draining" })), undefined);
  assert.deepEqual(names(new Map()), ["a"]);
});

test("unchanged networks and services are the same objects", () => {
  const known = mesh({ a: "live", c: "starting" });
  assert.equal(correctedMesh(known, new Map()), known);
  const other = correctedMesh(known, announced({ x: "gone" }));
  assert.deepEqual(other.networks, known.networks);
  for (const [at, network] of other.networks.entries()) assert.equal(network, known.networks[at]);
});

test("no announcement adds an endpoint, or improves it beyond the managers' state", async () => {
  const assigned = fc.dictionary(
    fc.constantFrom<string>("a", "b", "c"),
    fc.constantFrom<EndpointState>("starting", "live", "draining"),
  );
  const words = fc.dictionary(
    fc.constantFrom<string>("a", "b", "c", "x"),
    fc.constantFrom(...ANNOUNCED_STATES),
  );
  await fc.assert(
    fc.property(assigned, words, (given, spoken) => {
      const corrected = correctedMesh(mesh(given), announced(spoken));
      for (const { taskID, state } of corrected.networks.flatMap(endpointsOf)) {
        if (state === "live") assert.notEqual(given[taskID], "draining");
        if (given[taskID] === "starting" && state === "live") assert.equal(spoken[taskID], "ready");
        assert.ok(taskID in given);
      }
    }),
  );
});
