/** The times at which a Docker Swarm's containers served, from the events of its Engines. The hosts share a clock. */
import { once } from "node:events";
import { get, type IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import type { Host } from "../../../src/lab/host.ts";
import { isBad } from "./outcomes.ts";

interface LoggedEvent {
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
  readonly timeNano: number;
}

/** A container serves from its start until its first signal, its exit or its host's death. */
export interface Container {
  readonly id: string;
  readonly service: string;
  readonly version: string;
  readonly node: string;
  readonly startMs: number;
  endMs: number;
}

const FILTERS = JSON.stringify({ type: ["container"], event: ["start", "kill", "die"] });

export class ContainerLog {
  readonly #containers = new Map<string, Container>();

  /** Reads the events since the Engine's start, until the host ends. */
  async follow(host: Host): Promise<void> {
    const path = `/events?since=1&filters=${encodeURIComponent(FILTERS)}`;
    const request = get({ socketPath: host.engineSocket, path, agent: false });
    const [events] = (await once(request, "response")) as [IncomingMessage];
    createInterface(events)
      .on("line", (line) => this.#note(host.name, JSON.parse(line) as LoggedEvent))
      .on("error", () => this.endAll(host.name));
  }

  endAll(node: string): void {
    for (const container of this.#containers.values())
      if (container.node === node) container.endMs = Math.min(container.endMs, Date.now());
  }

  serving(service: string, atMs = Date.now()): readonly Container[] {
    return this.#of(service).filter(({ startMs, endMs }) => startMs <= atMs && atMs < endMs);
  }

  fewest(service: string, sinceMs: number): number {
    const ends = this.#of(service).map(({ endMs }) => endMs);
    const moments = [sinceMs, ...ends.filter((endMs) => endMs > sinceMs && endMs < Infinity)];
    return Math.min(...moments.map((atMs) => this.serving(service, atMs).length));
  }

  #of(service: string): readonly Container[] {
    return [...this.#containers.values()].filter((container) => container.service === service);
  }

  #note(node: string, { Action, Actor: { ID: id, Attributes }, timeNano }: LoggedEvent): void {
    const { "com.docker.swarm.service.name": service = "", version = "" } = Attributes;
    const atMs = timeNano / 1e6;
    const known = this.#containers.get(id);
    if (known !== undefined) known.endMs = Math.min(known.endMs, atMs);
    else if (Action === "start" && !isBad(version))
      this.#containers.set(id, { id, service, version, node, startMs: atMs, endMs: Infinity });
  }
}
