import assert from "node:assert/strict";
import { test } from "node:test";
import { makeMeshService } from "../../shared/mesh/testing/mesh-parts.ts";
import { obstaclesOf } from "./obstacles.ts";

const DNS = { protocol: "udp", publishedPort: 53, targetPort: 53 } as const;

test("a conflict counts only for the address of its own service, if two publish the port", () => {
  const services = [1, 2].map((sharer) =>
    makeMeshService({ ports: [{ ...DNS, sharer }], floating: [`10.0.0.${sharer}`] }),
  );
  const portProblems = [{ ...DNS, sharer: 2, reason: "in use" }];
  const found = obstaclesOf(services, {
    portProblems,
    proxyProblems: [],
    reachesNoTaskOf: () => false,
  });
  const obstacle = { ports: 1, isTotal: true, reason: "port 53/udp: in use" };
  assert.deepEqual(found, new Map([["10.0.0.2", obstacle]]));
});

test("the ports of all services of an address count together", () => {
  const floating = ["10.0.0.1"];
  const near = makeMeshService({ ports: [DNS], floating });
  const ports = [54, 55].map((publishedPort) => ({ ...DNS, publishedPort }));
  const far = makeMeshService({ serviceName: "far", ports, floating });
  const findings = { portProblems: [], proxyProblems: [{ kind: "missing" }] } as const;
  const found = obstaclesOf([near, far], { ...findings, reachesNoTaskOf: (one) => one === far });
  const obstacle = { ports: 2, isTotal: false, reason: "its tunnel reaches no task of far" };
  assert.deepEqual(found.get("10.0.0.1"), obstacle);
});
