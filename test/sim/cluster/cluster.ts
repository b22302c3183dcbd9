/** The simulated hosts as users and checks see them: Docker's API on each, and the truth about their containers. */

import { request } from "node:http";
import { json } from "node:stream/consumers";
import { messageOf } from "../../../src/base/errors.ts";
import { API_SOCKET } from "../../../src/base/net/engine-socket.ts";
import type { Snapshot } from "../../../src/manager/store/store.ts";
import { WARNING_HEADER } from "../../../src/shared/cluster/nodes/manager-warning.ts";
import type { Node } from "../../../src/shared/cluster/objects.ts";
import type { Program } from "./edges/programs.ts";
import { SimNode } from "./node.ts";
import { hostWithTask } from "./packets.ts";
import type { World } from "./world/world.ts";

/** A user gives up on a command after this time. */
const ANSWER_MS_MAX = 90_000;

const POLL_MS = 250;

export interface Answer<T> {
  readonly status: number;
  readonly body: T;
  /** Whether the manager warns that its answer may be outdated. */
  readonly isOutdated: boolean;
}

/** A command that failed, or whose answer was lost. During faults users expect that. */
export class CommandError extends Error {}

/** Each of these nodes has to answer each of these ports. An operation that ends this duty deletes its entry first. */
export interface Calm {
  readonly entries: Set<SimNode>;
  /** Published ports, by the name of their service. */
  readonly ports: Map<string, number>;
  /** A service that keeps a serving task throughout, so that none of its clients may wait. */
  readonly uninterrupted?: string;
}

export class Cluster {
  readonly world: World;
  readonly nodes: SimNode[] = [];
  /** Whether the user runs `weft encryption on` right after `docker swarm init`. */
  isEncrypted = false;
  /** Present while nothing but planned operations has happened since the cluster last converged. */
  calm: Calm | undefined;
  /** Hosts that have returned to a snapshot of an only manager. Such a store writes its later revisions anew. */
  readonly reverted = new Set<SimNode>();
  /** How often each operation, fault and kind of connection has happened. */
  readonly counts = new Map<string, number>();
  /** Called before any program gets its stop signal from a daemon. */
  onStop: (program: Program) => void = () => {};
  /** The number of users' requests that change something. */
  changesSent = 0;
  /** Called when a user sends such a request. */
  onChange: (() => void) | undefined;

  constructor(world: World) {
    this.world = world;
  }

  /** A new host, which is in no cluster yet. */
  addNode(): SimNode {
    const node = new SimNode(this.world.addHost(`n${this.nodes.length + 1}`));
    node.host.route = (address) => hostWithTask(this, node, address);
    node.engine.onStop = (program) => this.onStop(program);
    this.nodes.push(node);
    return node;
  }

  /** The nodes whose running daemon is a manager. */
  get managers(): readonly SimNode[] {
    return this.nodes.filter(({ weft }) => weft?.manager() !== undefined);
  }

  /** The leading manager. During a partition two may lead, and this is the one with the newer state. */
  get leader(): SimNode | undefined {
    const revision = ({ weft }: SimNode) => weft?.manager()?.store.view().revision ?? 0;
    const leaders = this.nodes.filter(({ weft }) => weft?.manager()?.mayWrite === true);
    return leaders.sort((a, b) => revision(b) - revision(a))[0];
  }

  /** The leader's objects. */
  get objects(): Snapshot | undefined {
    return this.leader?.weft?.manager()?.store.view();
  }

  /** The leader's object for this host. */
  objectOf({ nodeID }: SimNode): Node | undefined {
    return this.objects?.get("node", nodeID);
  }

  /** All programs that run on any host. */
  get programs(): readonly Program[] {
    return this.nodes.flatMap(({ engine }) => [...engine.programs.values()]);
  }

  note(text: string): void {
    this.world.history.note("operator", text);
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  /** Polls until `problem` finds none. Resolves with the last problem after the time limit. */
  async until(limitMs: number, problem: () => string | undefined): Promise<string | undefined> {
    const deadline = this.world.now + limitMs;
    for (;;) {
      const found = problem();
      if (found === undefined || this.world.now >= deadline) return found;
      await this.world.sleep(Math.min(POLL_MS, deadline - this.world.now));
    }
  }

  /** Sends a request to the API's socket on that host. Rejects with CommandError if no answer comes. */
  async api<T>(node: SimNode, method: string, path: string, body?: unknown): Promise<Answer<T>> {
    if (method !== "GET") {
      this.changesSent += 1;
      this.onChange?.();
    }
    const docker = node.host.spawn("docker", () => {});
    const late = this.world.at(ANSWER_MS_MAX, () => docker.kill());
    try {
      return await docker.call(() => send<T>(method, path, body));
    } catch (error) {
      throw new CommandError(`${method} ${path} on ${node.name}: ${messageOf(error)}`);
    } finally {
      late.cancel();
      docker.kill();
    }
  }

  /** The body of a successful answer. Rejects with CommandError otherwise. */
  async ask<T>(node: SimNode, method: string, path: string, body?: unknown): Promise<T> {
    const answer = await this.api<T>(node, method, path, body);
    if (answer.status < 300) return answer.body;
    const { message } = answer.body as { readonly message?: string };
    throw new CommandError(`${method} ${path} on ${node.name}: ${answer.status} ${message}`);
  }
}

function send<T>(method: string, path: string, body: unknown): Promise<Answer<T>> {
  return new Promise((resolve, reject) => {
    const headers = { "Content-Type": "application/json" };
    request({ socketPath: API_SOCKET, agent: false, method, path, headers }, (response) => {
      const { statusCode: status = 0 } = response;
      const isOutdated = response.headers[WARNING_HEADER.toLowerCase()] !== undefined;
      json(response).then(
        (answer) => resolve({ status, isOutdated, body: answer as T }),
        // An answer without a body is no JSON.
        (error: unknown) =>
          response.complete ? resolve({ status, isOutdated, body: {} as T }) : reject(error),
      );
    })
      .on("error", reject)
      .end(body === undefined ? undefined : JSON.stringify(body));
  });
}
