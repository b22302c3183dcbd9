/** Sends a worker's requests to the managers. They only let it read, so a failed request can go to the next one. */
import type { Agent as HttpAgent, IncomingMessage } from "node:http";
import type { Duplex } from "node:stream";
import { callbackify } from "node:util";
import { UnavailableError } from "../base/errors.ts";
import { Agent } from "../base/net/node-http.ts";
import { type ManagerRequest, sendRequest } from "../manager/etcd/manager-link.ts";
import { isDiscoveryURL } from "./api/discovery/discovery.ts";

/**
 * Traefik asks once for each service and task, and a TLS handshake costs more than an answer. A connection outlasts only
 * such a series, because a new one finds a dead manager sooner.
 */
const IDLE_MS = 250;

export class ManagerReader {
  readonly #connect: (addr: string) => Promise<Duplex>;
  /** By address, for the discovery socket. It limits the wait for an answer, and repeats a lost request. */
  readonly #agents = new Map<string, HttpAgent>();
  /** The index of the manager to ask first. It stays with the leader, so a dead manager delays one request. */
  #next = 0;

  constructor(connect: (addr: string) => Promise<Duplex>) {
    this.#connect = connect;
  }

  async ask(addrs: readonly string[], request: ManagerRequest): Promise<IncomingMessage> {
    let failure: unknown = new UnavailableError("no manager is known");
    const first = this.#next % addrs.length;
    for (const [skipped, addr] of [...addrs.slice(first), ...addrs.slice(0, first)].entries()) {
      try {
        const via = isDiscoveryURL(request.path) ? this.#agentFor(addr) : await this.#connect(addr);
        const answer = await sendRequest(via, request);
        // A manager that does not lead refuses the request, so the next attempt goes to another one.
        this.#next = first + skipped + (answer.statusCode === 200 ? 0 : 1);
        return answer;
      } catch (error) {
        this.#next = first + skipped + 1;
        failure = error;
        if (request.signal?.aborted) break;
      }
    }
    throw failure;
  }

  #agentFor(addr: string): HttpAgent {
    const known = this.#agents.get(addr);
    if (known !== undefined) return known;
    const agent = Object.assign(new Agent({ keepAlive: true, timeout: IDLE_MS }), {
      createConnection: callbackify((_options: unknown) => this.#connect(addr)),
    });
    this.#agents.set(addr, agent);
    return agent;
  }
}
