/** A running API for tests and benchmarks, with a manager in memory and a fake Engine. */

import { defined } from "../../../base/data/defined.ts";
import { type Logger, silentLogger } from "../../../base/logger.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { ApiServer } from "../server/server.ts";
import { type FakeEngineApi, startFakeEngineApi } from "./fake-engine-api.ts";
import { FakeBackend } from "./fake-manager.ts";

export interface LoopbackApiInit {
  /** The node with its initial state. Default: a cluster of one node. */
  readonly backend?: FakeBackend;
  readonly log?: Logger;
  readonly connectionsMax?: number;
}

export class LoopbackApi implements AsyncDisposable {
  readonly engine: FakeEngineApi;
  readonly backend: FakeBackend;
  /** The address of the API. */
  readonly host: string;
  readonly server: ApiServer;

  private constructor(engine: FakeEngineApi, backend: FakeBackend, init: LoopbackApiInit) {
    this.engine = engine;
    this.backend = backend;
    this.host = `unix://${engine.directory}/weft.sock`;
    this.server = new ApiServer({
      hosts: [this.host],
      discoverySocket: `${engine.directory}/discovery.sock`,
      dockerHost: engine.host,
      backend,
      clock: pacedClock,
      log: init.log ?? silentLogger,
      ...defined({ connectionsMax: init.connectionsMax }),
      version: "0.0.0",
    });
  }

  /** Resolves when the API listens. */
  static async start(init: LoopbackApiInit = {}): Promise<LoopbackApi> {
    const backend = init.backend ?? new FakeBackend();
    if (init.backend === undefined) await backend.populate();
    const api = new LoopbackApi(await startFakeEngineApi(), backend, init);
    await api.server.start();
    return api;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.server.stop();
    await this.engine.stop();
  }
}
