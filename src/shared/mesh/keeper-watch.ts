/** Finds out whether the programs of a silent node still run, by asking its keeper. */
import type { EndpointProbe } from "../../base/net/endpoint-probe.ts";
import { HUNG_MS } from "../cluster/nodes/failure-times.ts";

export class KeeperWatch {
  readonly #probe: EndpointProbe;
  readonly #onResult: (isHung: boolean) => void;
  readonly #stopping = new AbortController();
  #isAsking = false;

  constructor(probe: EndpointProbe, onResult: (isHung: boolean) => void) {
    this.#probe = probe;
    this.#onResult = onResult;
  }

  /**
   * Does nothing while a question is open. A question that does not arrive has no result. A firewall may drop it, and so
   * does the kernel of a hung host once the keeper's backlog is full.
   */
  ask(address: string): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const { signal } = this.#stopping;
    void this.#probe.askProgram(address, HUNG_MS, signal).then((answer) => {
      this.#isAsking = false;
      if (answer !== "unreached" && !signal.aborted) this.#onResult(answer === "ignored");
    });
  }

  stop(): void {
    this.#stopping.abort();
  }
}
