/** The compared proxies. Each routes host names to services on one host, with the same certificate. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { UnavailableError } from "../../src/base/errors.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { LabError } from "../../src/lab/errors.ts";
import { runOk } from "../../src/lab/process.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { LABELS } from "../../src/shared/cluster/labels/label-table.ts";
import type { Cluster } from "../control/cluster.ts";
import { MOUNT, PORT } from "../drains/servers/task.ts";

/** Where `scripts/setup.sh bench` installs Traefik and Caddy. */
const PROGRAMS = join(REPOSITORY, ".weft-lab/proxies/bin");
const NETWORK = "proxied";
const SECRET = "certificate";

export interface Stage {
  readonly cluster: Cluster;
  /** Has the certificate and its key. Tasks see it at MOUNT. */
  readonly directory: string;
}

export interface Proxy {
  readonly title: string;
  /** The name of its processes. */
  readonly program: string;
  /** Its port for HTTPS on the host. */
  readonly port: number;
  /** For `docker service create` of the services behind it. */
  readonly serviceOptions: readonly string[];
  /** Gives the service exactly these names. Resolves when the request is accepted. */
  route(service: string, hosts: readonly string[]): Promise<void>;
}

export function checkPrograms(): void {
  if (["traefik", "caddy"].every((program) => existsSync(join(PROGRAMS, program)))) return;
  throw new UnavailableError(
    "Traefik and Caddy are missing: install micromamba, and run make bench",
  );
}

export async function startProxies(stage: Stage): Promise<readonly Proxy[]> {
  await docker(stage, "network", "create", "--driver", "overlay", NETWORK);
  return [await weft(stage), await traefik(stage), await caddy(stage)];
}

async function weft(stage: Stage): Promise<Proxy> {
  const { directory } = stage;
  const pem = ["certificate", "key"].map((name) => readFileSync(join(directory, `${name}.pem`)));
  writeFileSync(join(directory, "both.pem"), Buffer.concat(pem));
  await docker(stage, "secret", "create", SECRET, join(directory, "both.pem"));
  const labelsOf = (hosts: readonly string[]) => ({
    [LABELS.httpHost.name]: hosts.join(),
    [LABELS.httpPort.name]: `${PORT}`,
    [LABELS.httpTLS.name]: SECRET,
  });
  return {
    title: "Weft",
    program: "haproxy",
    port: 443,
    // With its first route a service joins the ingress network, which would replace its tasks.
    serviceOptions: ["--publish", `target=${PORT}`],
    route: (service, hosts) => setLabels(stage, service, labelsOf(hosts)),
  };
}

/** Traefik reads the services' labels, and sends requests to the tasks' addresses. */
async function traefik(stage: Stage): Promise<Proxy> {
  const port = 8443;
  const files = { certFile: `${MOUNT}/certificate.pem`, keyFile: `${MOUNT}/key.pem` };
  // JSON is YAML.
  const tls = JSON.stringify({ tls: { certificates: [files] } });
  writeFileSync(join(stage.directory, "traefik.yml"), tls);
  const socket = "type=bind,src=/var/run/docker.sock,dst=/var/run/docker.sock";
  const title = await startService(
    stage,
    "traefik",
    port,
    ["--mount", socket],
    [
      ...[`--entrypoints.https.address=:${port}`, "--entrypoints.https.http.tls=true"],
      ...["--global.checknewversion=false", "--global.sendanonymoususage=false"],
      `--providers.file.filename=${MOUNT}/traefik.yml`,
      ...["--providers.swarm.exposedbydefault=false", `--providers.swarm.network=${NETWORK}`],
      // The defaults are 15 s and 2 s.
      ...["--providers.swarm.refreshseconds=1s", "--providers.providersthrottleduration=100ms"],
    ],
  );
  const labelsOf = (service: string, hosts: readonly string[]) => ({
    "traefik.enable": "true",
    [`traefik.http.services.${service}.loadbalancer.server.port`]: `${PORT}`,
    ...Object.fromEntries(
      hosts.map((host, at) => [`traefik.http.routers.${service}-${at}.rule`, `Host(\`${host}\`)`]),
    ),
  });
  return {
    title: `Traefik ${title}`,
    program: "traefik",
    port,
    serviceOptions: ["--network", NETWORK],
    route: (service, hosts) => setLabels(stage, service, labelsOf(service, hosts)),
  };
}

/** Caddy gets its routes through its own API, and sends requests to the services' virtual IPs. */
async function caddy(stage: Stage): Promise<Proxy> {
  const port = 9443;
  const routes = new Map<string, readonly string[]>();
  writeFileSync(join(stage.directory, "caddy.json"), caddyConfig(port, routes));
  const args = ["run", "--config", `${MOUNT}/caddy.json`];
  const version = await startService(stage, "caddy", port, [], args);
  return {
    title: `Caddy ${version}`,
    program: "caddy",
    port,
    serviceOptions: ["--network", NETWORK],
    async route(service, hosts) {
      const { status, body } = await unixHttp(join(stage.directory, "caddy.sock"), {
        method: "POST",
        path: "/load",
        headers: { host: "127.0.0.1", "content-type": "application/json" },
        body: caddyConfig(port, routes.set(service, hosts)),
      });
      if (status !== 200) throw new LabError(`Caddy refuses its routes: ${body}`);
    },
  };
}

function caddyConfig(port: number, names: ReadonlyMap<string, readonly string[]>): string {
  const routes = Array.from(names, ([service, host]) => ({
    match: [{ host }],
    handle: [{ handler: "reverse_proxy", upstreams: [{ dial: `${service}:${PORT}` }] }],
  }));
  const server = {
    listen: [`:${port}`],
    routes: [...routes, { handle: [{ handler: "static_response", status_code: 404 }] }],
    protocols: ["h1", "h2"],
    automatic_https: { disable: true },
    tls_connection_policies: [{}],
  };
  const files = [{ certificate: `${MOUNT}/certificate.pem`, key: `${MOUNT}/key.pem` }];
  return JSON.stringify({
    admin: { listen: `unix/${MOUNT}/caddy.sock`, config: { persist: false } },
    apps: { http: { servers: { server } }, tls: { certificates: { load_files: files } } },
  });
}

/** Runs a proxy with one replica and a host-mode port. Resolves with its version. */
async function startService(
  stage: Stage,
  program: string,
  port: number,
  options: readonly string[],
  args: readonly string[],
): Promise<string> {
  const { cluster, directory } = stage;
  await docker(
    stage,
    ...["service", "create", "--detach", "--name", program, "--network", NETWORK, ...options],
    ...["--publish", `mode=host,published=${port},target=${port}`],
    ...["--mount", `type=bind,src=${directory},dst=${MOUNT}`],
    ...["--mount", `type=bind,src=${PROGRAMS},dst=/programs,readonly`],
    ...[await cluster.imageID("nginx"), `/programs/${program}`, ...args],
  );
  await cluster.untilRunning(1, program);
  return /\d[\d.]{1,20}/.exec(await runOk([join(PROGRAMS, program), "version"]))?.[0] ?? "";
}

/** Calls the API, so that the start of Docker's CLI is not measured. */
async function setLabels({ cluster }: Stage, service: string, Labels: object): Promise<void> {
  const { Version, Spec } = (await cluster.call("GET", `/services/${service}`)) as {
    readonly Version: { readonly Index: number };
    readonly Spec: object;
  };
  const path = `/services/${service}/update?version=${Version.Index}`;
  await cluster.call("POST", path, { ...Spec, Labels });
}

function docker({ cluster }: Stage, ...args: readonly string[]): Promise<string> {
  return cluster.docker(cluster.manager, args);
}
