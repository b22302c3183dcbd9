/**
 * Calls Docker's plugins of this host: managed plugins (`docker plugin install`) and legacy ones. The protocol is JSON over
 * HTTP, mostly on a unix socket.
 */

import type { IncomingMessage, RequestOptions } from "node:http";
import { join, relative } from "node:path";
import { type Clock, delay } from "../../../base/clock.ts";
import { isAtOrBelow } from "../../../base/disk/host-path.ts";
import { readUserFile } from "../../../base/disk/user-files.ts";
import { ConflictError, messageOf, NotFoundError, SystemError } from "../../../base/errors.ts";
import { request as httpRequest } from "../../../base/net/node-http.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import {
  decodeInfo,
  decodePlugin,
  decodePluginAnswer,
} from "../../../shared/docker/engine-objects.ts";
import { imageByName } from "../../../shared/docker/id-prefixes.ts";
import {
  type ManagedPlugin,
  type Plugin,
  type Plugins,
  pluginNotFound,
} from "../../../shared/plugins/plugins.ts";
import type { EngineClient } from "./engine-client.ts";
import {
  legacyPlugin,
  PLUGIN_DIRECTORIES,
  type PluginAddress,
  type PluginDirectories,
} from "./plugin-address.ts";

const ACCEPTED = "application/vnd.docker.plugins.v1.2+json";
/** The longest silence of a plugin within a call. */
const CALL_MS_MAX = 30_000;
/** A longer answer is an error. The largest secret has 0.7 MB in base64. */
const ANSWER_BYTES_MAX = 4 * 1024 * 1024;
/** Pauses before further attempts to connect, as in Docker: the plugin may have just started. */
const CONNECT_PAUSES_MS = [1_000, 2_000, 4_000, 8_000];

export interface DockerPluginsInit {
  readonly engine: Pick<EngineClient, "call">;
  readonly clock: Clock;
  readonly directories?: PluginDirectories;
}

export class DockerPlugins implements Plugins {
  readonly #engine: Pick<EngineClient, "call">;
  readonly #clock: Clock;
  readonly #directories: PluginDirectories;

  constructor({ engine, clock, directories = PLUGIN_DIRECTORIES }: DockerPluginsInit) {
    this.#engine = engine;
    this.#clock = clock;
    this.#directories = directories;
  }

  /** Like Docker, prefers a managed plugin to a legacy one of the same name. */
  async find(name: string, capability: string): Promise<Plugin> {
    const managed = await this.#managed(name, capability);
    if (managed !== undefined) return this.#pluginAt({ url: `unix://${managed.socketPath}` });
    const legacy = await legacyPlugin(name, this.#directories);
    if (legacy === undefined) throw pluginNotFound(name);
    const plugin = this.#pluginAt(legacy);
    const { Implements } = decodePluginAnswer(await plugin.call("Plugin.Activate", undefined));
    if (Implements.includes(capability)) return plugin;
    throw new SystemError("legacy plugin: plugin does not implement the requested driver");
  }

  async locate(name: string, capability: string): Promise<ManagedPlugin> {
    const managed = await this.#managed(name, capability);
    if (managed === undefined) throw pluginNotFound(name);
    const { DockerRootDir } = decodeInfo(await this.#engine.call("GET", "/info"));
    const directory = join(DockerRootDir ?? "/var/lib/docker", "plugins", managed.id);
    return {
      socketPath: managed.socketPath,
      hostPath: (path) => hostPathOf(path, directory, managed.propagatedMount),
    };
  }

  async #managed(name: string, capability: string): Promise<Managed | undefined> {
    const path = imageByName(name).split("/").map(encodeURIComponent).join("/");
    const found = await this.#engine.call("GET", `/plugins/${path}/json`).catch(onlyNotFound);
    if (found === undefined) return undefined;
    const { Id: id, Enabled, Config } = decodePlugin(found);
    if (!Enabled) throw new ConflictError(`plugin ${name} found but disabled`);
    if (!Config.Interface.Types.some((type) => type.startsWith(`docker.${capability}/`))) {
      throw new SystemError(`plugin does not provide ${JSON.stringify(capability)} capability`);
    }
    const socketPath = join(this.#directories.sockets, id, Config.Interface.Socket);
    return { id, socketPath, propagatedMount: Config.PropagatedMount };
  }

  #pluginAt(address: PluginAddress): Plugin {
    return { call: (method, body) => this.#call(address, method, body) };
  }

  async #call(address: PluginAddress, method: string, body: unknown): Promise<unknown> {
    const { status, text } = await this.#send(address, method, body);
    const answer = parsed(text);
    if (status === 200) {
      if (answer !== undefined) return answer;
      throw new SystemError("the plugin's answer is not JSON");
    }
    const reason = decodePluginAnswer(answer).Err || `the plugin answered with status ${status}`;
    throw new SystemError(reason);
  }

  async #send(address: PluginAddress, method: string, body: unknown): Promise<Answer> {
    for (const pauseMs of CONNECT_PAUSES_MS) {
      try {
        return await send(address, method, body);
      } catch (error) {
        if (!(error instanceof NotConnectedError)) throw error;
        await delay(this.#clock, "plugin", pauseMs);
      }
    }
    return await send(address, method, body);
  }
}

interface Managed {
  readonly id: string;
  readonly socketPath: string;
  /** The directory in the plugin whose mounts the host has too. */
  readonly propagatedMount: string;
}

/** A managed plugin has a root file system of its own, and beside it the directory for its mounts (moby: plugin/v2). */
function hostPathOf(path: string, directory: string, propagatedMount: string): string {
  return propagatedMount !== "" && isAtOrBelow(path, propagatedMount)
    ? join(directory, "propagated-mount", relative(propagatedMount, path))
    : join(directory, "rootfs", path);
}

interface Answer {
  readonly status: number;
  readonly text: string;
}

/** The plugin did not get the request. */
class NotConnectedError extends SystemError {}

function send(address: PluginAddress, method: string, body: unknown): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const { isSecure, options } = destinationOf(address);
    const request = (isSecure ? secureRequest() : httpRequest)({
      ...options,
      method: "POST",
      path: `/${method}`,
      headers: { host: "plugin", accept: ACCEPTED },
      agent: false,
      timeout: CALL_MS_MAX,
    });
    let isConnected = false;
    request.once("socket", (socket) => socket.once("connect", () => (isConnected = true)));
    request.on("timeout", () => request.destroy(new Error("it does not answer")));
    request.on("error", (cause) => {
      const text = `the plugin at ${address.url} cannot be called: ${messageOf(cause)}`;
      reject(new (isConnected ? SystemError : NotConnectedError)(text, { cause }));
    });
    request.on("response", (response) => {
      textOf(response).then(
        (text) => resolve({ status: response.statusCode ?? 0, text }),
        (cause: unknown) => reject(new SystemError("the plugin's answer ends early", { cause })),
      );
    });
    request.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

function destinationOf({ url, tls = {} }: PluginAddress) {
  const unix = /^unix:\/\/(.*)$/.exec(url);
  if (unix !== null) return { isSecure: false, options: { socketPath: unix[1] } };
  const { protocol, hostname, port } = new URL(url);
  const host = hostname.replace(/^\[(.*)\]$/, "$1");
  const options: RequestOptions = port === "" ? { host } : { host, port };
  if (protocol !== "https:") return { isSecure: false, options };
  const { caFile, certFile, keyFile } = tls;
  const pem = (file: string | undefined) => (file ? decodeAscii(readUserFile(file)) : undefined);
  const files = { ca: pem(caFile), cert: pem(certFile), key: pem(keyFile) };
  return { isSecure: true, options: { ...options, ...files, rejectUnauthorized: Boolean(caFile) } };
}

/** Loaded on demand: few plugins use HTTPS. */
function secureRequest() {
  return process.getBuiltinModule("node:https").request;
}

async function textOf(response: IncomingMessage): Promise<string> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of response) {
    size += (chunk as Uint8Array).length;
    if (size > ANSWER_BYTES_MAX) throw new SystemError("the plugin's answer is too long");
    chunks.push(chunk as Uint8Array);
  }
  return Buffer.concat(chunks).toString("utf8");
}

/** Undefined for other text. JSON.parse's error would quote a part of it, perhaps of a secret. */
function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

function onlyNotFound(error: unknown): undefined {
  if (!(error instanceof NotFoundError)) throw error;
}
