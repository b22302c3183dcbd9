/** Services that cannot reach each other. Each failed attempt is compared with the present cluster, so a repair ends it. */

import { isIP } from "node:net";
import { command } from "../../../base/text/shell-command.ts";
import { closest, isWithinTypos } from "../../../base/text/typos.ts";
import {
  HOST_NAME,
  isInternalName,
  isTerminal,
  type Network,
  type Service,
} from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { advice, joinAdvice, update } from "../commands.ts";
import { someOf } from "../words.ts";
import { localhostReason } from "./localhost-reason.ts";
import {
  type Attempt,
  hostsInErrors,
  hostsInSettings,
  LOCALHOST,
  mentions,
  type NamedHost,
  named,
  replacement,
} from "./named-hosts.ts";
import {
  expectedPorts,
  joining,
  type Peer,
  peerOf,
  peersByName,
  peersByTemplate,
  servicesByAddress,
  sharesNetwork,
  targetOf,
} from "./peers.ts";
import { type Evidence, type Reason, remark } from "./reason.ts";

export function peerReasons(evidence: Evidence): readonly Reason[] {
  const { containerSpec } = evidence.task.spec;
  const { unresolved = [], unreached = [] } = evidence.task.status.findings ?? {};
  const failed = [
    ...unresolved.map((name) => named(name)),
    ...unreached.map(({ address, port }) => named(address, port)),
    ...hostsInErrors(evidence.lines, containerSpec),
  ];
  return [
    ...failed.map((host) => ({ ...host, hasFailed: true })),
    ...hostsInSettings(containerSpec).map((host) => ({ ...host, hasFailed: false })),
  ].flatMap((attempt) => {
    const reason = reasonOf(evidence, attempt);
    return reason ? { ...reason, isFromSettings: !attempt.hasFailed } : [];
  });
}

function reasonOf(evidence: Evidence, attempt: Attempt): Reason | undefined {
  if (attempt.host === LOCALHOST) return localhostReason(evidence, attempt);
  if (isIP(attempt.host)) return attempt.hasFailed ? addressReason(evidence, attempt) : undefined;
  if (!isInternalName(attempt.host) || isKnownOtherwise(evidence, attempt)) return undefined;
  if (attempt.host !== HOST_NAME) return nameReason(evidence, attempt);
  const problem = `it asks for ${HOST_NAME}, which only Docker Desktop knows`;
  const fix = advice`Run ${update(evidence.service.spec, "--host-add", `${HOST_NAME}:host-gateway`)}.`;
  return attempt.hasFailed ? { problem, ...fix } : remark(problem);
}

function isKnownOtherwise({ snapshot, service }: Evidence, { host, hasFailed }: Attempt): boolean {
  const { hosts = [], dnsConfig } = service.spec.taskTemplate.containerSpec;
  if (hosts.some((line) => line.toLowerCase().split(/\s/).includes(host))) return true;
  if (hasFailed) return false;
  const containers = snapshot.list("attachment");
  return (
    dnsConfig?.search !== undefined ||
    containers.some(
      ({ containerName, aliases }) => containerName === host || aliases.includes(host),
    )
  );
}

function nameReason(evidence: Evidence, attempt: Attempt): Reason | undefined {
  const { snapshot, service } = evidence;
  const name = withoutTasks(attempt.host);
  if (name.includes(".") && !peersByName(snapshot).has(name))
    return attempt.hasFailed ? domainReason(evidence, attempt) : undefined;
  const peers = peersByName(snapshot).get(name) ?? peersByTemplate(snapshot, name);
  if (peers.some((peer) => peer.service.id === service.id)) return undefined;
  const reached = peers.find((peer) => sharesNetwork(evidence, peer));
  if (reached !== undefined) return serverReason(evidence, reached.service, attempt);
  const ofStack = peers.filter((peer) => stackOf(peer.service.spec) === stackOf(service.spec));
  // Many stacks have a "db". The settings alone do not show that this service means the one of another stack.
  const meant = ofStack.length > 0 || !attempt.hasFailed ? ofStack : peers;
  const [peer] = meant;
  if (peer === undefined)
    return attempt.hasFailed ? unknownName(evidence, attempt.host) : possibleTypo(evidence, name);
  const names = [...new Set(meant.map((each) => each.service.spec.name))];
  const alias = names.join().toLowerCase() === name ? "" : ` (${someOf(names)})`;
  const problem = `${service.spec.name} asks for ${name}${alias}, and they share no network`;
  if (names.length > 1)
    return { problem, fix: "Add the network of the one that it needs with --network-add." };
  const isNeighbour = sharesNetwork(evidence, peerOf(snapshot, peer.service));
  return isNeighbour
    ? misnamed(evidence, attempt.host, peerOf(snapshot, peer.service))
    : { problem, ...joining(evidence, peer) };
}

function withoutTasks(host: string): string {
  return host.replace(/^tasks\./, "");
}

/** Domains that users take for the cluster's. */
const PRIVATE_DOMAIN = /(?:^|\.)(?:local|internal|docker|swarm|weft)$/;

/** For "db.back". The only domains of a service are the full names of its networks. */
function domainReason(evidence: Evidence, attempt: Attempt): Reason | undefined {
  const { snapshot, service, task } = evidence;
  const { host } = attempt;
  const [name = "", domain = ""] = withoutTasks(host).split(/\.(.*)/);
  const peers = peersByName(snapshot).get(name) ?? [];
  const isDomain = ({ spec }: Network) => spec.name.toLowerCase() === domain;
  const owner = peers.find(({ networks }) => networks.some(isDomain));
  if (owner !== undefined) {
    const peer = { ...owner, networks: owner.networks.filter(isDomain) };
    if (peer.service.id === service.id) return undefined;
    if (sharesNetwork(evidence, peer)) return serverReason(evidence, peer.service, attempt);
    const problem = `${service.spec.name} asks for ${host}, and is not in the network ${domain}`;
    return { problem, ...joining(evidence, peer) };
  }
  // The network "shop_back" may be meant by "shop" or "back".
  const isOfNetwork = snapshot
    .list("network")
    .some(({ spec }) => `_${spec.name.toLowerCase()}_`.includes(`_${domain}_`));
  // The resolver tries search domains by itself.
  const isWritten = isTerminal(task.status.state) || mentions(task.spec.containerSpec, host);
  const peer = peers.find((one) => sharesNetwork(evidence, one)) ?? peers[0];
  if (peer === undefined) return isOfNetwork ? unknownName(evidence, host, name) : undefined;
  return isOfNetwork || (isWritten && PRIVATE_DOMAIN.test(domain))
    ? misnamed(evidence, host, peer, name)
    : undefined;
}

/** The name may be that of a host in the LAN. It is a part of a variable, so it is not quoted. */
function possibleTypo(evidence: Evidence, name: string): Reason | undefined {
  for (const [known, peers] of peersByName(evidence.snapshot)) {
    if (isWithinTypos(1, name, known) && peers.some((peer) => sharesNetwork(evidence, peer))) {
      return remark(`a host in its settings is no service, and resembles ${known}`);
    }
  }
  return undefined;
}

function unknownName(evidence: Evidence, host: string, name = withoutTasks(host)): Reason {
  const { snapshot, service, task } = evidence;
  const problem = `${service.spec.name} asks for ${host}, and no service in its networks has that name`;
  const others = [...peersByName(snapshot)].flatMap(([known, peers]) =>
    peers.filter((peer) => peer.service.id !== service.id).map((peer) => ({ known, peer })),
  );
  const neighbours = others.filter(({ peer }) => sharesNetwork(evidence, peer));
  const isPrefixed = ({ known }: { known: string }) =>
    known.endsWith(`_${name}`) || name.endsWith(`_${known}`);
  const typo = closest(
    name,
    neighbours.map(({ known }) => known),
  );
  const meant =
    neighbours.find(isPrefixed) ??
    neighbours.find(({ known }) => known === typo) ??
    others.find(isPrefixed);
  if (meant !== undefined) return misnamed(evidence, host, meant.peer, meant.known);
  // Libraries look for hosts such as "wpad" and "metadata", and work without them.
  if (!isTerminal(task.status.state) && !mentions(task.spec.containerSpec, host))
    return remark(problem);
  const names = someOf(neighbours.map(({ peer }) => peer.service.spec.name));
  return {
    problem,
    fix: `Create ${name} in one of its networks, or correct the name.${names && ` It reaches ${names}.`}`,
  };
}

function misnamed(
  evidence: Evidence,
  name: string,
  peer: Peer,
  known = peer.service.spec.name,
): Reason {
  const { service } = evidence;
  const right = name.startsWith("tasks.") ? `tasks.${known}` : known;
  return {
    problem: `${service.spec.name} asks for ${name}, and no service in its networks has that name; the nearest is ${right}`,
    ...joinAdvice([replacement(service, named(name), named(right)), joining(evidence, peer)]),
  };
}

/** Proxies and monitors try the addresses of ended tasks for a while, so an unknown address counts only in the settings. */
function addressReason(evidence: Evidence, attempt: Attempt): Reason | undefined {
  const { snapshot, service, task } = evidence;
  const { containerSpec } = task.spec;
  const server = servicesByAddress(snapshot)
    .get(attempt.host)
    ?.find((owner) => sharesNetwork(evidence, peerOf(snapshot, owner.service)))?.service;
  const isInPackets = task.status.findings?.unreached?.some(
    ({ address }) => address === attempt.host,
  );
  if (server === undefined) {
    if (!isInPackets || !mentions(containerSpec, attempt.host)) return undefined;
    return {
      problem: `${service.spec.name} gets no connection to ${attempt.host}, which no service has`,
      fix: "Use the service's name. Each new task gets another address.",
    };
  }
  if (server.id === service.id) return undefined;
  // Packets have a virtual IP only while its service has no task. Later successes have a task's address.
  if (
    isInPackets &&
    server.endpoint?.virtualIPs.some(({ addr }) => addr.startsWith(`${attempt.host}/`))
  ) {
    return serverReason(evidence, server, { ...attempt, port: undefined });
  }
  const isServer = ({ host }: NamedHost) =>
    peersByName(snapshot)
      .get(host)
      ?.some((peer) => peer.service.id === server.id);
  const { host, port } = hostsInSettings(containerSpec).find(isServer) ?? named(server.spec.name);
  return serverReason(evidence, server, { ...attempt, host, port: attempt.port ?? port });
}

/** Both services share a network. */
function serverReason(evidence: Evidence, server: Service, attempt: Attempt): Reason | undefined {
  const { snapshot, service, task } = evidence;
  const { host, port, hasFailed } = attempt;
  const connects = `${service.spec.name} connects to ${host}:${port}`;
  const instead = (right: number) => replacement(service, attempt, { host, port: right });
  const target = targetOf(server, port);
  if (target !== undefined) {
    return {
      problem: `${connects}, a published port; between services the target port ${target} applies`,
      ...instead(target),
    };
  }
  const running = snapshot
    .tasksOfService(server.id)
    .filter((one) => isWanted(one) && one.status.state === "running");
  if (running.length === 0) return absentServer(evidence, server, attempt);
  if (!hasFailed || port === undefined) return undefined;
  const listeners = running.find(({ status }) => status.findings?.refusing)?.status.findings
    ?.refusing?.listeners;
  const onlyAt = listeners?.find((one) => one.port === port)?.onlyAt;
  if (onlyAt !== undefined) {
    return {
      problem: `${connects}, which listens only on ${onlyAt}`,
      fix: `Make the program of ${server.spec.name} listen on 0.0.0.0.`,
    };
  }
  const open = listeners?.flatMap((one) => (one.onlyAt ? [] : one.port)) ?? expectedPorts(server);
  const [only, ...more] = open;
  if (only === undefined || open.includes(port)) {
    // A failed task may only have started before its server.
    return isTerminal(task.status.state)
      ? undefined
      : { problem: `${connects}, and gets no connection`, fix: "" };
  }
  return {
    problem: `${connects}, but ${server.spec.name} listens on ${someOf(open.map(String))}`,
    ...(more.length === 0 ? instead(only) : { fix: "Use one of these ports." }),
  };
}

function absentServer(
  { snapshot, service }: Evidence,
  { id, spec }: Service,
  { hasFailed }: Attempt,
): Reason {
  const isStopped = spec.mode.replicated?.replicas === 0;
  const problem = `${service.spec.name} needs ${spec.name}, which ${isStopped ? "is scaled to 0 replicas" : "has no running task"}`;
  const isStarting = snapshot
    .tasksOfService(id)
    .some(
      (one) => one.desiredState === "running" && !one.status.err && !one.orchestration?.failures,
    );
  if (!hasFailed || isStarting) return remark(problem);
  return isStopped
    ? { problem, ...advice`Run ${update(spec, "--replicas", 1)}.` }
    : {
        problem,
        fix: `Repair that service first: ${command("weft", "why", spec.name)} has its cause.`,
      };
}
