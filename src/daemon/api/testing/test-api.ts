/** The API for the tests of one file. Each test gets a new one, with a manager in memory and a fake Engine. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { afterEach, beforeEach } from "node:test";
import type { Service } from "../../../shared/cluster/objects.ts";
import type { ApiServer } from "../server/server.ts";
import { type AskInit, ask, type FakeEngineApi } from "./fake-engine-api.ts";
import type { FakeBackend } from "./fake-manager.ts";
import { LoopbackApi } from "./loopback-api.ts";

/** Any JSON: what is no object has no fields. */
export interface Json {
  readonly [key: string]: Json | undefined;
}

export function textOf(value: unknown): string {
  return typeof value === "string" ? value : (JSON.stringify(value) ?? "");
}

/** Must be called outside of tests, because it adds hooks. */
export function testApi(): TestApi {
  const api = new TestApi();
  beforeEach(() => api.start());
  afterEach(() => api.stop());
  return api;
}

export class TestApi {
  #running: LoopbackApi | undefined;

  async start(): Promise<void> {
    this.#running = await LoopbackApi.start();
  }

  async stop(): Promise<void> {
    await this.#running?.[Symbol.asyncDispose]();
  }

  get engine(): FakeEngineApi {
    return this.#now.engine;
  }

  get backend(): FakeBackend {
    return this.#now.backend;
  }

  /** The address of the API. */
  get host(): string {
    return this.#now.host;
  }

  get server(): ApiServer {
    return this.#now.server;
  }

  get #now(): LoopbackApi {
    assert.ok(this.#running);
    return this.#running;
  }

  /** Returns the path's answer. Its status must be 2xx. */
  readonly get = async (path: string, init?: AskInit): Promise<Json> => {
    const answer = await ask(this.host, encodeURI(path), init);
    assert.ok(answer.status < 300, `${path}: ${answer.status} ${answer.text}`);
    return answer.json as Json;
  };

  /** The same, of a list. */
  readonly list = async (path: string): Promise<readonly Json[]> =>
    (await this.get(path)) as unknown as readonly Json[];

  readonly post = (path: string, body: unknown): Promise<Json> =>
    this.get(path, { method: "POST", body: JSON.stringify(body) });

  readonly refusal = async (path: string, init?: AskInit): Promise<[number, string]> => {
    const answer = await ask(this.host, encodeURI(path), init);
    return [answer.status, textOf((answer.json as Json)["message"])];
  };

  /** Writes services to the store. */
  readonly put = async (...services: readonly Service[]): Promise<void> => {
    await this.backend.store.update((tx) => {
      for (const service of services) tx.put("service", service);
    });
  };

  /** Opens a stream. `next` resolves when its text has these words. */
  readonly follow = async (path: string) => {
    const socketPath = this.host.slice("unix://".length);
    const outgoing = request({ socketPath, path, agent: false });
    outgoing.end();
    const [answer] = (await once(outgoing, "response")) as [IncomingMessage];
    let text = "";
    answer.on("data", (chunk: Buffer) => {
      text += chunk.toString();
    });
    const next = async (words: string) => {
      while (!text.includes(words)) await once(answer, "data");
    };
    return { answer, next, end: () => outgoing.destroy() };
  };
}
