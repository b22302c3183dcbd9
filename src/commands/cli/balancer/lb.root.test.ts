/** nginx binds the ports and opens the system's log when it checks a configuration, so these tests need root. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { haproxyConfiguration } from "./lb-haproxy.ts";
import { nginxConfiguration } from "./lb-nginx.ts";
import { type BalancerOptions, type NodeAnswer } from "./lb-plan.ts";
import { dns, fixed, NODES, ODD_NODES, type Port, planOf, web } from "./testing/plans.ts";

const run = promisify(execFile);

const VARIANTS = [
  ["the mesh", { ports: [web] }],
  ["the mesh by HTTP", { ports: [web, fixed], options: { http: true } }],
  ["nodes with odd hostnames", { ports: [web], nodes: ODD_NODES }],
  ["two ports", { ports: [web, { ...web, TargetPort: 443, PublishedPort: 8443 }, dns] }],
  ["a port that is published twice", { ports: [web, { ...web, PublishedPort: 9090 }] }],
  ["a port of both protocols", { ports: [{ ...dns, Protocol: "tcp" }, dns] }],
  ["names", { ports: [fixed] }],
  ["names by HTTP", { ports: [fixed], options: { http: true } }],
  ["names of the mesh", { ports: [web], options: { way: "names" } }],
] as const satisfies readonly (readonly [
  string,
  {
    readonly ports: readonly Port[];
    readonly options?: Partial<BalancerOptions>;
    readonly nodes?: readonly NodeAnswer[];
  },
])[];

const hasStreams = existsSync("/usr/lib/nginx/modules/ngx_stream_module.so");

describe("HAProxy and nginx accept the configuration", () => {
  let directory: string;
  before(async () => {
    directory = await mkdtemp(join(tmpdir(), "weft-lb-"));
  });
  after(async () => await rm(directory, { recursive: true }));

  for (const [name, variant] of VARIANTS) {
    const options = "options" in variant ? variant.options : {};
    const http = "http" in options;
    const plan = planOf(variant.ports, options, "nodes" in variant ? variant.nodes : NODES);
    const noHAProxy = existsSync("/usr/sbin/haproxy") ? false : "haproxy is not installed";
    test(`HAProxy: ${name}`, { skip: noHAProxy }, async () => {
      const path = join(directory, "haproxy.cfg");
      await writeFile(path, haproxyConfiguration(plan));
      const { stdout, stderr } = await run("haproxy", ["-c", "-f", path]);
      assert.doesNotMatch(stdout + stderr, /WARNING|ALERT/);
    });
    const noNginx =
      existsSync("/usr/sbin/nginx") && (http || hasStreams)
        ? false
        : "nginx or its stream module is not installed";
    test(`nginx: ${name}`, { skip: noNginx }, async () => {
      const path = join(directory, "nginx.conf");
      await writeFile(path, nginxConfiguration(plan));
      const elsewhere = `pid ${join(directory, "nginx.pid")}; error_log stderr;`;
      const { stderr } = await run("nginx", ["-t", "-c", path, "-g", elsewhere]);
      assert.match(stderr, /test is successful/);
      assert.doesNotMatch(stderr, /\[warn\]/);
    });
  }
});
