/**
 * A read-only image registry on the lab's LAN, for tests of pulls. It serves the lab's images, and can require
 * credentials. It runs at the bridge's address (lan.ts).
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import { type ImageName, imageArchive } from "./images.ts";
import type { Lan } from "./lan.ts";
import { ROUTER_IPV4 } from "./lan.ts";
import { NODE } from "./node-command.ts";
import { runOk, Service } from "./process.ts";
import type { RegistryPlan } from "./registry-worker.ts";
import { until } from "./until.ts";

const PORT = 5000;

/** The registry's name in image references: `${REGISTRY}/nginx`. */
export const REGISTRY = `${ROUTER_IPV4}:${PORT}`;

/** The Engine's configuration for a registry without TLS. */
export const REGISTRY_ENGINE_CONFIG = { "insecure-registries": [REGISTRY] };

export interface RegistryInit {
  readonly images: readonly ImageName[];
  /** The credentials that a pull needs; none when absent. */
  readonly credentials?: { readonly username: string; readonly password: string };
}

const WORKER = join(REPOSITORY, "src/lab/registry-worker.ts");

export class Registry {
  readonly #service: Service;

  private constructor(service: Service) {
    this.#service = service;
  }

  static async start(lan: Lan, runDir: string, init: RegistryInit): Promise<Registry> {
    const directories: Record<string, string> = {};
    for (const image of init.images) {
      const directory = join(runDir, "registry", image);
      mkdirSync(directory, { recursive: true });
      await runOk(["tar", "-xf", await imageArchive(image), "-C", directory]);
      directories[image] = directory;
    }
    const { username, password } = init.credentials ?? {};
    const authorization =
      username === undefined ? undefined : `Basic ${btoa(`${username}:${password}`)}`;
    const plan: RegistryPlan = { port: PORT, directories, authorization };
    const node = [...NODE, WORKER];
    const logFile = join(runDir, "registry.log");
    const argv = lan.enter([...node, JSON.stringify(plan)]);
    const registry = new Registry(await Service.start(argv, { logFile }));
    await until(() => registry.log().includes("listening"), { what: "the lab's registry" });
    return registry;
  }

  /** One line per request: method, path, status. */
  log(): string {
    return this.#service.output();
  }

  async stop(): Promise<void> {
    await this.#service.end("SIGKILL");
  }
}
