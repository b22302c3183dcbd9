/** Requests between two nodes over the gossip's encrypted TCP port. Their first byte is a topic. They need no manager. */
import { NotFoundError, UnavailableError } from "../../../base/errors.ts";
import type { GossipNode } from "../../gossip/gossip-node.ts";

/** The numbers are part of the protocol. */
const TOPICS = { flows: 1, managers: 2 } as const;
export type Topic = keyof typeof TOPICS;

type Answer = (payload: Buffer) => Promise<Buffer>;

export interface RequestChannel {
  /** Rejects if the node is dead, does not know the topic, or has not answered in some seconds. */
  readonly request: (nodeID: string, payload: Buffer) => Promise<Buffer>;
  /** Sets the function that answers. It must validate the payload. */
  readonly serve: (answer: Answer) => void;
}

export class GossipRequests {
  readonly #node: () => GossipNode | undefined;
  readonly #answers = new Map<number | undefined, Answer>();

  constructor(node: () => GossipNode | undefined) {
    this.#node = node;
  }

  channel(topic: Topic): RequestChannel {
    return {
      request: async (nodeID, payload) => {
        const node = this.#node();
        if (node === undefined) throw new UnavailableError("this node does not gossip");
        return await node.request(nodeID, Buffer.concat([Buffer.of(TOPICS[topic]), payload]));
      },
      serve: (answer) => void this.#answers.set(TOPICS[topic], answer),
    };
  }

  async answer(request: Buffer): Promise<Buffer> {
    const answer = this.#answers.get(request[0]);
    if (answer === undefined) throw new NotFoundError(`unknown topic ${request[0]}`);
    return await answer(request.subarray(1));
  }
}
