/** The kernel's contract on the simulated kernels, with the same walk of packets that the checks use. */
import { Cluster } from "../cluster.ts";
import { HOSTS, kernelContract, TASKS } from "../edges/kernel-contract.ts";
import { Program } from "../edges/programs.ts";
import { test } from "../etcd/simulated.ts";
import type { SimNode } from "../node.ts";
import { type Arrival, allArrivals, isClientAddress } from "../packets.ts";
import { currentProcess } from "../world/process.ts";

test("the simulated kernel passes the kernel's contract", async () => {
  const cluster = new Cluster(currentProcess().world);
  const nodes = new Map<string, SimNode>(HOSTS.map((host) => [host, cluster.addNode()]));
  const nodeOf = (host: string) => nodes.get(host) as SimNode;
  // The contract is the only source of views.
  for (const { daemon } of cluster.nodes) daemon?.kill();
  for (const [pid, { name, host, address }] of TASKS.entries()) {
    const networks = [{ name: "ingress", addresses: [address], isMesh: true as const }];
    const config = { name, taskID: name, image: "", labels: {}, env: [], mounts: [], networks };
    const program = new Program(nodeOf(host).host, { ...config, stopGraceMs: 0 }, name, pid);
    nodeOf(host).engine.programs.set(name, program);
  }
  await kernelContract({
    apply: (host, view) => nodeOf(host).kernel.apply(view),
    connect: async (host, port) => [...allArrivals(cluster, nodeOf(host), port)].map(fateOf),
  });
});

function fateOf(arrival: Arrival): string {
  if (arrival.kind !== "program") return arrival.kind === "held" ? "waits" : arrival.kind;
  const { program, seenAs } = arrival;
  return `${program.config.name} ${isClientAddress(seenAs) ? "client" : seenAs}`;
}
