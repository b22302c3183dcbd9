/** Derives from a drawn service's labels which clients reach it at which addresses. */
import type { Host } from "../../../src/lab/host.ts";
import type { FlowRequest, HttpRequest } from "../programs/client.ts";
import { STRANGER } from "../stacks/places.ts";
import type { DeployedApp } from "../stacks/stacks.ts";
import type { Client } from "./clients.ts";
import { ANSWER_MS, type Probe, wayOf } from "./probes.ts";

export interface Surroundings {
  readonly hosts: readonly Host[];
  readonly lan: Client;
  /** The clients on nodes and in containers. */
  readonly inside: readonly Client[];
}

type Untimed = Omit<HttpRequest, "timeoutMs"> | Omit<FlowRequest, "timeoutMs">;
/** A client, its request, and whether the labels let it in. */
type Attempt = readonly [Client, Untimed, boolean];

export function appProbes(app: DeployedApp, surroundings: Surroundings): readonly Probe[] {
  const attempts = [atPorts, asPeer, atName, inNetwork].flatMap((of) => of(app, surroundings));
  const own = signatureOf(app);
  return attempts.map(([client, request, isAdmitted]) => {
    const isOpen = isAdmitted && !isHeld(app);
    const timed = { ...request, timeoutMs: ANSWER_MS };
    return { service: app.name, client, request: timed, answer: isOpen ? own : undefined };
  });
}

/**
 * Whether a wrong answer is one that no deploy explains. A task may answer under the labels of its own deploy, or of a
 * later one. Another service must never answer. `deploys` are those of the probe's service.
 */
export function isForbidden(
  probe: Probe,
  body: string,
  deploys: readonly DeployedApp[],
  surroundings: Surroundings,
): boolean {
  const own = deploys.findIndex((app) => body.includes(signatureOf(app)));
  const way = wayOf(probe);
  const isClosedIn = (app: DeployedApp) =>
    appProbes(app, surroundings).some((one) => one.answer === undefined && wayOf(one) === way);
  const started = deploys.findIndex((app, index) => index >= own && !isHeld(app));
  // A hold is no rule of access. Until a running task has stopped, the deploy's other labels apply to it.
  return own === -1 || started === -1 || deploys.slice(started).map(withoutHold).every(isClosedIn);
}

function isHeld({ labels }: DeployedApp): boolean {
  return labels["weft.hold"] === "true";
}

function withoutHold(app: DeployedApp): DeployedApp {
  return { ...app, labels: { ...app.labels, "weft.hold": "false" } };
}

function signatureOf({ name, version }: DeployedApp): string {
  return `"service":"${name}","version":${version},`;
}

export function floatingOf({ labels }: DeployedApp): string | undefined {
  return labels["weft.publish.floating"];
}

/** The nodes' addresses and the floating one, each with whether the service answers there. */
function entrances(
  app: DeployedApp,
  hosts: readonly Host[],
): readonly (readonly [string, boolean])[] {
  const floating = floatingOf(app);
  const nodes = hosts.map(({ ip }) => [ip, isAtNodes(app)] as const);
  return floating === undefined ? nodes : [...nodes, [floating, true]];
}

export function isAtNodes({ labels, floating }: DeployedApp): boolean {
  return labels["weft.publish.address"] !== floating;
}

function isPublic({ labels }: DeployedApp): boolean {
  return !("weft.publish.allow" in labels);
}

function atPorts(app: DeployedApp, { hosts, lan, inside }: Surroundings): readonly Attempt[] {
  // A container's address is allowed or not, depending on the node that it asks.
  const clients = [lan, ...inside.filter(({ kind }) => kind === "node" || isPublic(app))];
  return entrances(app, hosts).flatMap(([address, isThere]) =>
    (["http", "udp"] as const).flatMap((kind): Attempt[] => {
      const request = { kind, address, port: app.port };
      return [
        [lan, { ...request, localAddress: STRANGER }, isThere && isPublic(app)],
        ...clients.map((client): Attempt => [client, request, isThere]),
      ];
    }),
  );
}

function asPeer(app: DeployedApp, { hosts, lan }: Surroundings): readonly Attempt[] {
  if (!isAtNodes(app)) return [];
  return hosts.map(({ name, ip }) => {
    return [
      lan,
      { kind: "udp", address: ip, port: app.port, localPort: app.peerPorts[name] ?? 0 },
      true,
    ];
  });
}

function atName(app: DeployedApp, { hosts, lan }: Surroundings): readonly Attempt[] {
  const { host, labels, certificate } = app;
  if (host === undefined) return [];
  const own = labels["weft.http.path"];
  const scheme = labels["weft.http.tls"] === "off" ? { port: 80 } : { port: 443, certificate };
  const foreign = own === undefined ? [] : ["/admin", `${own}/../admin`];
  return entrances(app, hosts).flatMap(([address, isThere]): Attempt[] => {
    const request = { kind: "http", address, host, path: own ?? "/", ...scheme } as const;
    return [
      [lan, request, isThere],
      [lan, { ...request, localAddress: STRANGER }, isThere && isPublic(app)],
      ...foreign.map((path): Attempt => [lan, { ...request, path }, false]),
    ];
  });
}

/** The containers share a network only with the stack `shop`. */
function inNetwork(
  { stack, name, port }: DeployedApp,
  { inside }: Surroundings,
): readonly Attempt[] {
  const containers = inside.filter(({ kind }) => kind === "container");
  return containers.map((client) => [
    client,
    { kind: "http", address: name, port },
    stack === "shop",
  ]);
}
