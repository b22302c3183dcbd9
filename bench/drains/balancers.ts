/**
 * HAProxy and nginx in front of the mesh. Both keep their connections to it, and have their default retries. They close
 * unused ones before Node.js' keep-alive timeout does, which would lose requests without any update.
 */
import { writeFileSync } from "node:fs";
import type { Machine } from "../../src/lab/machine.ts";
import type { Service } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import type { Balancer } from "./rows.ts";

/** The balancer listens on this port of its machine's loopback address, and uses the same port of the host. */
export async function startBalancer(
  balancer: Balancer,
  machine: Machine,
  host: string,
  port: number,
): Promise<Service> {
  const file = `/run/balancer-${port}.conf`;
  const [config, argv] =
    balancer === "HAProxy"
      ? [haproxyConfig(host, port), ["haproxy", "-db", "-f", file]]
      : [nginxConfig(host, port), ["nginx", "-c", file]];
  writeFileSync(machine.path(file), config);
  const service = await machine.spawn(argv);
  const listeners = () => machine.execOk(["ss", "-Hltn", "sport", "=", `${port}`]);
  await until(listeners, { what: `${balancer} to listen` });
  return service;
}

function haproxyConfig(host: string, port: number): string {
  return `global
  maxconn 100
  nbthread 1
listen mesh
  mode http
  timeout connect 5s
  timeout client 60s
  timeout server 60s
  bind 127.0.0.1:${port}
  server mesh ${host}:${port} pool-purge-delay 1s
`;
}

function nginxConfig(host: string, port: number): string {
  return `daemon off;
master_process off;
pid /run/balancer-${port}.pid;
events {}
http {
  access_log off;
  upstream mesh { server ${host}:${port}; keepalive 16; keepalive_timeout 4s; }
  server {
    listen 127.0.0.1:${port};
    location / { proxy_pass http://mesh; proxy_http_version 1.1; proxy_set_header Connection ""; }
  }
}
`;
}
