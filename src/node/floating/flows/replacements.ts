/** Plans the changes of one node's conntrack entries for moving flows. Pure. */
import type { Entry, NewEntry, OpenPhase } from "../../../kernel/conntrack/entries.ts";
import type { Replacement } from "../../../kernel/conntrack/entry-table.ts";
import type { Endpoint } from "../../../kernel/packets/raw-packet.ts";
import { TCP_TIMEOUTS_S } from "../../datapath/index.ts";
import type { Handover, MovingFlow } from "./messages.ts";

export interface FlowReplacement extends Replacement {
  readonly flow: MovingFlow;
}

/** Until a flow's next packet. Conntrack then uses the host's settings. */
const TIMEOUTS_S: Readonly<Record<OpenPhase | "udp", number>> = {
  opening: 600,
  established: TCP_TIMEOUTS_S.established,
  "fin-wait": TCP_TIMEOUTS_S.closeWait,
  "close-wait": TCP_TIMEOUTS_S.closeWait,
  "last-ack": 30,
  udp: 120,
};

/** The entries of one node, as they matter for a handover. */
export class NodeEntries {
  readonly #handover: Handover;
  readonly #self: number;
  readonly #byRequest = new Map<string, Entry>();
  readonly #byReply = new Map<string, Entry>();

  /** `self`: the index of this node. */
  constructor(entries: readonly Entry[], handover: Handover, self: number) {
    this.#handover = handover;
    this.#self = self;
    for (const entry of entries) {
      const { protocol, zone, client, server, target, replyTo } = entry;
      this.#byRequest.set(keyOf(protocol, zone, client, server), entry);
      this.#byReply.set(keyOf(protocol, 0, target, replyTo), entry);
    }
  }

  /** The present entry of a flow to a task of this node. */
  before(flow: MovingFlow): Entry | undefined {
    const entry = this.#through(this.#handover.from, flow);
    return entry !== undefined && isSame(entry.target, flow.target) ? entry : undefined;
  }

  /** Deletes ended connections that would take the packets which the new holder sends to this node's tasks. */
  clearing(flows: readonly MovingFlow[]): Replacement[] {
    return flows.flatMap((flow) => {
      const entry = this.#through(this.#handover.to, flow);
      return entry === undefined || entry.phase === "established" ? [] : [{ remove: [entry] }];
    });
  }

  /** Moves the flows to this node's tasks into the new holder's zone. The tasks see the same client as before. */
  rezoning(flows: readonly MovingFlow[]): FlowReplacement[] {
    const { to: zone } = this.#handover;
    return flows.flatMap((flow) => {
      const old = this.before(flow);
      if (old === undefined || old.phase === "closed") return [];
      // The packets of a handover may have passed this entry by, so the holder's view of the handshake counts.
      const phase = old.phase === "opening" ? flow.phase : old.phase;
      const { protocol, target, replyTo } = old;
      const tuples = { client: flow.source, server: target, target, replyTo };
      const remove = [old, this.#through(zone, flow)].filter((entry) => entry !== undefined);
      return [{ flow, remove, insert: { ...tuples, zone, ...lifeOf(protocol, phase) } }];
    });
  }

  /** Gives the new holder its entries. `areLocal`: whether the flows lead to its own tasks. */
  insertion(flows: readonly MovingFlow[], areLocal: boolean): FlowReplacement[] {
    const { address, to } = this.#handover;
    return flows.flatMap((flow) => {
      const { protocol, client, port, target } = flow;
      const old = areLocal ? this.before(flow) : undefined;
      const sameRequest = this.#through(to, flow);
      // A UDP flow that has found another task stays there, because answers may be on their way.
      const isBalanced =
        protocol === "udp" &&
        sameRequest !== undefined &&
        isForwardedElsewhere(sameRequest, target);
      if (isBalanced || (areLocal && (old === undefined || old.phase === "closed"))) return [];
      const replyTo = old?.replyTo ?? flow.source;
      const sameReply = this.#byReply.get(keyOf(protocol, 0, target, replyTo));
      const isObsolete = sameReply?.phase === "closed" || sameReply?.server.address === address;
      const remove = new Set([old, sameRequest, isObsolete ? sameReply : undefined]);
      const tuples = { client, server: { address, port }, target, replyTo };
      const insert = { ...tuples, zone: 0, ...lifeOf(protocol, flow.phase) };
      return [{ flow, remove: [...remove].filter((entry) => entry !== undefined), insert }];
    });
  }

  /** This node's entry for the flow's packets if they enter the mesh at the node with this index. */
  #through(
    holder: number,
    { protocol, client, port, source, target }: MovingFlow,
  ): Entry | undefined {
    const server = { address: this.#handover.address, port };
    return this.#byRequest.get(
      holder === this.#self
        ? keyOf(protocol, 0, client, server)
        : keyOf(protocol, holder, source, target),
    );
  }
}

function lifeOf(protocol: NewEntry["protocol"], phase: OpenPhase) {
  return { protocol, phase, timeoutS: TIMEOUTS_S[protocol === "udp" ? "udp" : phase] };
}

function isForwardedElsewhere(entry: Entry, target: Endpoint): boolean {
  return !isSame(entry.target, entry.server) && !isSame(entry.target, target);
}

function isSame(a: Endpoint, b: Endpoint): boolean {
  return a.address === b.address && a.port === b.port;
}

function keyOf(protocol: string, zone: number, from: Endpoint, to: Endpoint): string {
  return `${protocol} ${zone} ${from.address} ${from.port} ${to.address} ${to.port}`;
}
