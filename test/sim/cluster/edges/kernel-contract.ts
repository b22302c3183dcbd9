/**
 * The fate of new connections while three hosts apply a sequence of views. It runs on the simulated kernel in
 * units/kernel.cases.ts, and on the real datapath in test/netns/datapath.test.ts.
 */
import assert from "node:assert/strict";
import type { MeshView } from "../../../../src/node/datapath/desired/mesh-view.ts";
import { ipv6Of } from "../../../../src/shared/mesh/ipv6.ts";
import { type MeshEndpoint, type MeshNode, portKey } from "../../../../src/shared/mesh/mesh.ts";

export const HOSTS = ["h1", "h2", "h3"] as const;
type HostName = (typeof HOSTS)[number];

/** Each task listens on port 80 throughout, behind the link `wvNAME`. */
export const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "x1", host: "h1", address: "10.255.0.20" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
  { name: "c3", host: "h3", address: "10.255.0.12" },
] as const;

export interface KernelHarness {
  apply(host: HostName, view: MeshView): Promise<unknown>;
  /**
   * All fates of an outside client's TCP connections to this host: "refused", "waits", or the task's name and the source
   * that it sees. The client's own address reads "client".
   */
  connect(host: HostName, port: number, deadlineMs: number): Promise<readonly string[]>;
}

interface Step {
  readonly name: string;
  /** The service's endpoints, by task. Without them the port is not published. */
  readonly endpoints?: Readonly<Record<string, MeshEndpoint["state"]>>;
  readonly awaited?: true;
  /** Only this host gets the view. The others keep their last one. */
  readonly only?: HostName;
  /** The fates at each host, unless `at` has others. */
  readonly fates: readonly string[];
  readonly at?: Partial<Record<HostName, readonly string[]>>;
}

const PORT = 8083;
const SUBNET = "10.255.0.0/16";
const SUBNET6 = "fd5a:9c3e:71b2::/64";
/** A slow machine may delay an answer, so only a step that expects none gives up early. */
const DEADLINE_MS = { answer: 30_000, silence: 300 };

const [A1, B2, C3] = ["a1 client", "b2 client", "c3 client"];

const STEPS: readonly Step[] = [
  { name: "no task", endpoints: {}, fates: ["refused"] },
  { name: "the first task starts", endpoints: {}, awaited: true, fates: ["waits"] },
  { name: "one task", endpoints: { b2: "live" }, fates: [B2] },
  { name: "three tasks", endpoints: { a1: "live", b2: "live", c3: "live" }, fates: [A1, B2, C3] },
  {
    name: "only its own host knows that a task drains",
    endpoints: { a1: "live", b2: "draining", c3: "live" },
    only: "h2",
    fates: [A1, B2, C3],
    at: { h2: [A1, C3] },
  },
  { name: "a task drains", endpoints: { a1: "live", b2: "draining", c3: "live" }, fates: [A1, C3] },
  { name: "two tasks are removed", endpoints: { c3: "live" }, fates: [C3] },
  {
    name: "the last task drains, and the next one starts",
    endpoints: { c3: "draining" },
    awaited: true,
    fates: ["waits"],
  },
  { name: "the last task drains", endpoints: { c3: "draining" }, fates: ["refused"] },
  { name: "a removed task returns", endpoints: { a1: "live" }, fates: [A1] },
  { name: "the service is removed", fates: ["refused"] },
];

export async function kernelContract(harness: KernelHarness): Promise<void> {
  for (const step of STEPS) {
    for (const host of step.only === undefined ? HOSTS : [step.only])
      await harness.apply(host, viewOf(host, step));
    const checks = HOSTS.map(async (host) => {
      const expected = step.at?.[host] ?? step.fates;
      const deadlineMs = DEADLINE_MS[expected.includes("waits") ? "silence" : "answer"];
      const fates = [...new Set(await harness.connect(host, PORT, deadlineMs))].sort();
      assert.deepEqual(fates, expected, `${step.name}: clients of ${host} get ${fates.join(", ")}`);
    });
    await Promise.all(checks);
  }
}

function viewOf(host: HostName, step: Step): MeshView {
  const endpoints = TASKS.flatMap(({ name, address, host: home }) => {
    const state = step.endpoints?.[name];
    return state ? [{ taskID: name, address, nodeIndex: nodeOf(home).index, state }] : [];
  });
  const ports = [{ protocol: "tcp", publishedPort: PORT, targetPort: 80 }] as const;
  const service = { serviceID: "web", serviceName: "web", ports, endpoints };
  return {
    revision: STEPS.indexOf(step),
    self: nodeOf(host),
    peers: HOSTS.filter((other) => other !== host).map(nodeOf),
    subnet: SUBNET,
    subnet6: SUBNET6,
    vni: 4096,
    dataPathPort: 4789,
    services: step.endpoints ? [{ ...service, ...(step.awaited && { awaited: true }) }] : [],
    networks: [],
    hostPorts: [],
    overlayLinks: [],
    localLinks: TASKS.filter((task) => task.host === host).map(({ name, address }) => ({
      address,
      address6: ipv6Of(SUBNET6, SUBNET, address),
      link: `wv${name}`,
    })),
    reservedPorts: new Set([portKey("tcp", PORT)]),
  };
}

/** The lab and the simulation give their hosts the same addresses. */
function nodeOf(nodeID: HostName): MeshNode {
  const number = HOSTS.indexOf(nodeID);
  const underlayAddress = `192.168.99.${100 + number}`;
  const overlayAddress = `10.255.0.${2 + number}`;
  return {
    nodeID,
    index: number + 1,
    underlayAddress,
    overlayAddress,
    addresses: [underlayAddress],
  };
}
