/** A container's kernel in memory: its rules, and the flows that they have translated. */
import type { Destination } from "../../../kernel/conntrack/listed-flows.ts";
import type { Ruleset, Table } from "../../../kernel/nft/ruleset.ts";
import { IPPROTO_TCP, IPPROTO_UDP } from "../../../kernel/system/sockets.ts";
import { elementOf, type FlowNote } from "../overlay/flow-notes.ts";
import type { SandboxKernel } from "../overlay/sandbox-access.ts";
import { addingNotes, type ElementLookup, type SandboxStep } from "../overlay/sandbox-messages.ts";
import { SANDBOX_TABLE } from "../overlay/sandbox-rules.ts";
import { runTransaction } from "./fake-nft.ts";

export interface FakeFlow extends Destination {
  readonly hasSocket: boolean;
}

export class FakeSandbox implements SandboxKernel {
  rules: Ruleset = new Map();
  flows: readonly FakeFlow[] = [];
  readonly steps: SandboxStep[] = [];
  walks = 0;
  hasOpenSockets = false;
  /** Runs before each call, and may throw. */
  onCall: (call: "read" | "commit" | "conntrack") => unknown = () => {};

  /** The first packet of a flow. */
  begin(note: FlowNote, hasSocket = note.kind === "tcp"): void {
    const protocol = note.kind === "udp" ? IPPROTO_UDP : IPPROTO_TCP;
    this.flows = [
      ...this.flows,
      { protocol, server: note.virtualIP, target: note.endpoint, hasSocket },
    ];
    if (!this.rules.get(SANDBOX_TABLE)?.chains.get("note_postrouting")?.rules.length) return;
    this.rules = runTransaction(this.rules, addingNotes([elementOf(note)]).transaction);
  }

  elements(set: string): ReadonlyMap<string, string> {
    return this.rules.get(SANDBOX_TABLE)?.sets.get(set)?.elements ?? new Map();
  }

  async read(): Promise<Table | undefined> {
    this.onCall("read");
    return this.rules.get(SANDBOX_TABLE);
  }

  async commit(step: SandboxStep): Promise<void> {
    this.onCall("commit");
    this.hasOpenSockets = true;
    this.rules = runTransaction(this.rules, step.transaction);
    this.steps.push(step);
  }

  mayHaveDrifted(): boolean {
    return false;
  }

  has({ element: { set, key } }: ElementLookup): boolean {
    return this.elements(set).has(key);
  }

  async conntrack(): ReturnType<SandboxKernel["conntrack"]> {
    this.onCall("conntrack");
    return {
      destinations: async () => this.#walk(() => false),
      forget: async (forget) => {
        const addresses = forget.flatMap((one) =>
          one.kind === "unforwarded-to" ? one.address : [],
        );
        if (forget.length > 0)
          this.#walk(({ server, target }) => server === target && addresses.includes(server));
      },
      release: async (addresses) => {
        if (addresses.length > 0) this.#walk(({ target }) => addresses.includes(target));
        return 0;
      },
      releaseSockets: async (sockets, addresses) => {
        const isAsked = (flow: FakeFlow, at: number) =>
          sockets.some(({ local }) => local.port === at) && addresses.includes(flow.target);
        this.flows = this.flows.filter((flow, at) => !isAsked(flow, at));
      },
      releaseDirect: async (addresses) =>
        void this.#walk(({ server }) => addresses.includes(server)),
      resetSockets: async (sockets) => {
        this.flows = this.flows.filter((_, at) => !sockets.some(({ local }) => local.port === at));
      },
      reviewUDP: async (_scope, verdictOn) => {
        const client = endOf("10.0.1.250");
        this.#walk(({ protocol, server, target }) => {
          const flow = { client, replyTo: client, server: endOf(server), target: endOf(target) };
          return protocol === IPPROTO_UDP && verdictOn(flow) !== "keep";
        });
      },
    };
  }

  /** A socket's port is the index of its flow. */
  async tcpSocketsTo(addresses: readonly string[]): ReturnType<SandboxKernel["tcpSocketsTo"]> {
    return this.flows.flatMap(({ server, hasSocket }, at) =>
      hasSocket && addresses.includes(server)
        ? { local: endOf("", at), remote: endOf(server) }
        : [],
    );
  }

  /** The fake has no pending connects. */
  async abortConnectsTo(): Promise<void> {}

  /** The fake has no neighbours. */
  async forgetNeighbours(): Promise<void> {}
  async dropUnresolved(): Promise<void> {}

  closeSockets(): void {
    this.hasOpenSockets = false;
  }

  #walk(isDeleted: (flow: FakeFlow) => boolean): readonly FakeFlow[] {
    if (this.flows.length > 0) this.walks += 1;
    this.flows = this.flows.filter((flow) => !isDeleted(flow));
    return this.flows;
  }
}

function endOf(address: string, port = 80) {
  return { address, port };
}
