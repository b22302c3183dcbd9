/** A cluster with web and DNS servers, for tests of failures and firewalls. */
import assert from "node:assert/strict";
import { probe } from "./probing.ts";
import { Swarm } from "./swarm.ts";

/** Questions through each host. All together must not exceed dnsmasq's 20 connections, even on one task. */
const NAMES_ASKED = 6;

/** Runs nginx on each host, published on port 8080, and two DNS servers on port 53. */
export async function servingSwarm(): Promise<Swarm> {
  const swarm = await Swarm.create({ images: ["nginx", "dns-cache"] });
  try {
    await Promise.all([
      swarm.create("web", "-p", "8080:80", "--mode", "global", "nginx"),
      swarm.create("dns", "-p", "53:53", "-p", "53:53/udp", "--replicas", "2", "dns-cache"),
    ]);
    await swarm.answering(8080);
    return swarm;
  } catch (error) {
    await swarm[Symbol.asyncDispose]();
    throw error;
  }
}

/** Sends questions to port 53 of every host, over UDP and TCP. Each must be answered. */
export async function namesAreAnswered(swarm: Swarm): Promise<void> {
  const probes = swarm.hosts.flatMap(({ ip }) =>
    Array.from({ length: NAMES_ASKED }, () =>
      (["dns", "dns-tcp"] as const).map((kind) => ({ kind, address: ip, port: 53 })),
    ).flat(),
  );
  const results = await probe(swarm.client(), probes);
  assert.deepEqual(
    results.filter(({ error }) => error !== undefined),
    [],
  );
}
