/** A Docker plugin for tests that provides secrets, on a unix socket. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server } from "node:http";

export type PluginAnswer = (request: Readonly<Record<string, unknown>>) => unknown;

/** `await using plugin = await FakePlugin.listen(…)`. */
export class FakePlugin implements AsyncDisposable {
  /** The bodies of the requests for secrets. */
  readonly requests: Readonly<Record<string, unknown>>[] = [];
  readonly #server: Server;

  private constructor(answer: PluginAnswer) {
    this.#server = createServer((request, response) => {
      void bodyOf(request).then((text) => {
        if (request.url === "/Plugin.Activate") {
          return response.end('{"Implements":["secretprovider"]}');
        }
        const asked = JSON.parse(text) as Readonly<Record<string, unknown>>;
        this.requests.push(asked);
        const answered = answer(asked);
        return response.end(typeof answered === "string" ? answered : JSON.stringify(answered));
      });
    });
  }

  /** Listens at a path, or at a port of loopback. */
  static async listen(at: string | number, answer: PluginAnswer): Promise<FakePlugin> {
    const plugin = new FakePlugin(answer);
    if (typeof at === "string") plugin.#server.listen(at);
    else plugin.#server.listen(at, "127.0.0.1");
    await once(plugin.#server, "listening");
    return plugin;
  }

  get port(): number {
    const address = this.#server.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

async function bodyOf(request: IncomingMessage): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of request) chunks.push(chunk as Uint8Array);
  return Buffer.concat(chunks).toString("utf8");
}

/** The answer with this secret. */
export function secretAnswer(text: string) {
  return { Value: Buffer.from(text).toString("base64") };
}
