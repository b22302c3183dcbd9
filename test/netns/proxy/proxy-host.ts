/** A real HAProxy of one Debian release, with tasks in the test's process. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { machine } from "node:os";
import { join } from "node:path";
import { type Clock, systemClock } from "../../../src/base/clock.ts";
import { createLogger } from "../../../src/base/logger.ts";
import { libc } from "../../../src/kernel/system/libc.ts";
import { until } from "../../../src/lab/until.ts";
import { ManagedHAProxy } from "../../../src/node/proxy/managed-haproxy.ts";
import { placeholderCertificate } from "../../../src/node/proxy/placeholder-certificate.ts";
import { processNumbers, socketOf } from "../../../src/node/proxy/process-files.ts";
import type {
  ProxyCertificate,
  ProxyRoute,
  ProxyView,
  RouteCounts,
} from "../../../src/node/proxy/proxy.ts";
import { RuntimeAPI } from "../../../src/node/proxy/runtime-api.ts";
import { readStatistics } from "../../../src/node/proxy/runtime-queries.ts";
import { emptyNamespace } from "../kernel/empty-namespace.ts";
import { Task } from "./tasks.ts";

export const SOURCE = "127.0.255.1";
const CLONE_NEWNET = 0x4000_0000;

/** Moves this process' main thread, and so its sockets and children, to a network namespace of its own for good. */
export async function enterEmptyNamespace(): Promise<void> {
  using namespace = await emptyNamespace();
  const file = openSync(namespace.path, "r");
  assert.equal(libc().setns(file, CLONE_NEWNET), 0);
  closeSync(file);
  execFileSync("ip", ["link", "set", "lo", "up"]);
}

export class ProxyHost implements AsyncDisposable {
  /** On a disk, as /run is on some hosts without systemd. */
  readonly temporary = mkdtempSync("/var/tmp/weft-proxy-test-");
  readonly directory = join(this.temporary, "proxy");
  readonly programs = join(this.temporary, "bin");
  readonly journal = join(this.temporary, "journal");
  readonly logged: string[] = [];
  readonly #tasks: Task[] = [];
  /** Of the next daemon. */
  clock: Clock = systemClock;
  proxy = this.#newProxy(ManagedHAProxy);

  /** `root` has the files of another release. */
  static create(root?: string): ProxyHost {
    const host = new ProxyHost();
    const libraries = `${root}/usr/lib/${machine()}-linux-gnu`;
    const loader = `${libraries}/ld-linux-*.so.? --library-path ${libraries} ${root}`;
    host.install(`exec ${root === undefined ? "" : loader}/usr/sbin/haproxy "$@"`);
    return host;
  }

  /** Makes this script the host's `haproxy`. */
  install(script: string): void {
    mkdirSync(this.programs, { recursive: true });
    writeFileSync(join(this.programs, "haproxy"), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }

  #newProxy(Version: typeof ManagedHAProxy): ManagedHAProxy {
    const log = createLogger({ write: (line) => this.logged.push(line) });
    const { clock, directory, programs } = this;
    return new Version({
      clock,
      log,
      directory,
      journal: this.journal,
      searchPath: [programs],
      securedHostsFile: join(this.temporary, "secured"),
    });
  }

  /** `Version` may be the class of an earlier release. */
  async restartDaemon(Version = ManagedHAProxy): Promise<void> {
    await this.proxy.stop();
    this.proxy = this.#newProxy(Version);
  }

  /** Applies the routes, and resolves with the problems. */
  async attempt(routes: readonly ProxyRoute[], more: Partial<ProxyView> = {}) {
    await this.proxy.apply({ ports: { http: 80, https: 443 }, source: SOURCE, routes, ...more });
    return this.proxy.problems;
  }

  async apply(routes: readonly ProxyRoute[], more: Partial<ProxyView> = {}): Promise<void> {
    assert.deepEqual(await this.attempt(routes, more), []);
  }

  async task(name: string, kind: "http" | "grpc" = "http"): Promise<Task> {
    const task = await Task.start(name, kind);
    this.#tasks.push(task);
    return task;
  }

  /** The oldest first. */
  get pids(): readonly number[] {
    const files = processNumbers(this.directory).map((n) => join(this.directory, `${n}.pid`));
    return files.map((file) => Number(readFileSync(file, "utf8")));
  }

  /** The counts of all answered requests. HAProxy counts a response after it has sent it, in another thread than its API's. */
  async counts(): Promise<ReadonlyMap<string, RouteCounts>> {
    const socket = socketOf(this.directory, Math.max(...processNumbers(this.directory)));
    const api = await RuntimeAPI.open(socket, { clock: systemClock, onClose() {}, onFrozen() {} });
    assert.ok(api);
    const isIdle = async () =>
      (await readStatistics(api)).every((row) => row("mode") !== "http" || row("scur") === "0");
    await until(isIdle, { what: "the end of all requests" }).finally(() => api.close());
    return await this.proxy.counts();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.restartDaemon();
    await this.proxy.remove();
    for (const task of this.#tasks) task.exit();
    rmSync(this.temporary, { recursive: true });
  }
}

/** The route of `NAME.test`. */
export function route(
  name: string,
  tasks: readonly Task[],
  more: Partial<ProxyRoute> = {},
): ProxyRoute {
  const servers = tasks.map((task) => task.server());
  return { serviceID: name, hosts: [`${name}.test`], tls: "auto", servers, ...more };
}

export async function certificate(host: string, commonName = host): Promise<ProxyCertificate> {
  return { hosts: [host], pem: await placeholderCertificate(commonName) };
}
