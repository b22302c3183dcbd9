/** An Engine's socket with answers from a test. */
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { EngineClient } from "../docker/engine-client.ts";

export type FakeAnswer = (request: IncomingMessage, response: ServerResponse) => void;

/** `await using engine = await FakeEngineSocket.serve(…)`. */
export class FakeEngineSocket implements AsyncDisposable {
  readonly client: EngineClient;
  readonly socketPath: string;
  /** Method, path without version, and query of each call. */
  readonly asked: { readonly call: string; readonly query: URLSearchParams }[] = [];
  /** The headers of the answer to a ping. */
  readonly pingHeaders = new Map([["Api-Version", "1.41"]]);
  readonly #directory = mkdtempSync(join(tmpdir(), "weft-engine-"));
  readonly #server: Server;

  private constructor(answer: FakeAnswer) {
    this.socketPath = join(this.#directory, "engine.sock");
    this.client = new EngineClient({ socketPath: this.socketPath });
    this.#server = createServer((request, response) => {
      const url = new URL(request.url ?? "/", "http://docker");
      if (url.pathname === "/_ping") {
        return void response.setHeaders(this.pingHeaders).end("OK");
      }
      const path = url.pathname.replace(/^\/v[\d.]+/, "");
      this.asked.push({ call: `${request.method} ${path}`, query: url.searchParams });
      return answer(request, response);
    });
  }

  static async serve(answer: FakeAnswer): Promise<FakeEngineSocket> {
    const engine = new FakeEngineSocket(answer);
    await new Promise<void>((resolve) => engine.#server.listen(engine.socketPath, resolve));
    return engine;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.client.close();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
    rmSync(this.#directory, { recursive: true });
  }
}
