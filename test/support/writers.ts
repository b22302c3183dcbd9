/** Clients that write to the cluster through its managers, and record the acknowledged writes. */
import type { Host } from "../../src/lab/host.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";

const TIMEOUT_MS = 20_000;
/** Pause after a failed attempt. */
const PAUSE_MS = 10;

export class Writer {
  readonly host: Host;
  readonly acknowledged: string[] = [];
  readonly refusals: string[] = [];
  /** The longest time between two acknowledged writes since `restartGap`. */
  longestGapMs = 0;
  #lastAt = performance.now();
  #ended = false;
  readonly #running: Promise<void>;

  /**
   * Writes one config after the other, with this pause between two of them. Their names begin with `name`, which no
   * other writer uses.
   */
  constructor(host: Host, name: string, pauseMs = 0) {
    this.host = host;
    this.#running = this.#run(name, pauseMs);
  }

  restartGap(): void {
    this.longestGapMs = 0;
  }

  async stop(): Promise<void> {
    this.#ended = true;
    await this.#running;
  }

  async #run(name: string, pauseMs: number): Promise<void> {
    for (let count = 0; !this.#ended; count++) {
      const config = `${name}-${count}`;
      const refusal = await writeConfig(this.host, config);
      if (refusal !== undefined) {
        this.refusals.push(refusal);
        await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        continue;
      }
      this.acknowledged.push(config);
      const now = performance.now();
      this.longestGapMs = Math.max(this.longestGapMs, now - this.#lastAt);
      this.#lastAt = now;
      if (pauseMs > 0) await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  }
}

/** Undefined if the write was acknowledged, otherwise the error. */
export async function writeConfig(
  host: Host,
  name: string,
  Data = "eA==",
): Promise<string | undefined> {
  const body = JSON.stringify({ Name: name, Data });
  const headers = {
    "content-type": "application/json",
    "content-length": String(Buffer.byteLength(body)),
  };
  const request = { method: "POST", path: "/configs/create", headers, body, timeoutMs: TIMEOUT_MS };
  try {
    const answer = await unixHttp(host.weftSocket, request);
    return answer.status === 201 ? undefined : `${answer.status} ${answer.body.trim()}`;
  } catch (error) {
    return String(error);
  }
}

/** Whether the removal was acknowledged. */
export async function removeConfig(host: Host, name: string): Promise<boolean> {
  const request = { method: "DELETE", path: `/configs/${name}`, timeoutMs: TIMEOUT_MS };
  const answer = await unixHttp(host.weftSocket, request).catch(() => undefined);
  return answer?.status === 204;
}

/** Names of the configs that this manager lists. */
export async function configsAt(host: Host): Promise<readonly string[]> {
  const { body } = await unixHttp(host.weftSocket, { path: "/configs" });
  const configs = JSON.parse(body) as readonly { readonly Spec: { readonly Name: string } }[];
  return configs.map(({ Spec }) => Spec.Name);
}
