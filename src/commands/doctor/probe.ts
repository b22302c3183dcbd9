/** Collects the facts about this host. Changes nothing on it: the kernel is tested in network namespaces that end with the test. */

import { accessSync, constants } from "node:fs";
import { readFile } from "node:fs/promises";
import { release } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { engineSocketOf, isClusterSocket } from "../../base/net/engine-socket.ts";
import { isNftables } from "../../daemon/host/host-forwarding.ts";
import { openNft } from "../../kernel/nft/open-nft.ts";
import { REPORTING_PROCESSES, readCrash } from "../../kernel/system/crash-report.ts";
import { runTool } from "../../kernel/system/run.ts";
import { readSysctl } from "../../kernel/system/sysctl.ts";
import { checkEtcd } from "../../manager/etcd/etcd-version.ts";
import { forwardingProblems } from "../../node/agent/host/host-checks.ts";
import { hostProbes } from "../../node/agent/host/host-probes.ts";
import { hasDefaultRoute, readHostRoutes } from "../../node/agent/host/host-routes.ts";
import { hostAddresses } from "../../node/agent/node-describer.ts";
import {
  chainOf,
  dropsWithoutEngine,
  FilterTables,
  forwardLacks,
  isClosedToAll,
  readEngineRules,
  readFirewalld,
} from "../../node/datapath/index.ts";
import { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { dataDirectoriesOf, disksOf } from "../../node/engine/docker/engine-disks.ts";
import { HTTPKeeperClient } from "../../node/keeper/client.ts";
import { ownInterfaces } from "../../node/keeper/own-interfaces.ts";
import { hasSCTP } from "../../node/keeper/ports/sctp-port.ts";
import { KEEPER_SOCKET, type KeeperStatus, type PortResult } from "../../node/keeper/protocol.ts";
import { byReason } from "../../shared/cluster/ports/port-texts.ts";
import { HTTP_PORT, HTTPS_PORT } from "../../shared/cluster/routes/http-labels.ts";
import { decodeInfo, type EngineInfo } from "../../shared/docker/engine-objects.ts";
import { isOldRelease } from "../../shared/protocol/old-releases.ts";
import type { EngineFacts, HostFacts } from "./facts.ts";
import {
  type AskDaemon,
  readGossip,
  readMember,
  readNodes,
  readOverlaySubnets,
  readSnapshots,
} from "./probe-daemon.ts";
import { probeEncryption, readExposure } from "./probe-encryption.ts";
import { probeKernel } from "./probe-kernel.ts";
import { probeLimits } from "./probe-limits.ts";
import { probeManager } from "./probe-manager.ts";
import { probeMesh } from "./probe-mesh.ts";
import { probeProxy } from "./probe-proxy.ts";
import { probeWays } from "./probe-ways.ts";

export interface ProbeInit {
  readonly engineSocket: string;
  readonly askDaemon: AskDaemon;
  /** The etcd program that --etcd names. */
  readonly etcd?: string | undefined;
}

/** The time for an answer. A later one is ignored. */
const ANSWER_MS = 5_000;
export const REQUIRED_TOOLS = ["nft", "ip", "iptables-nft", "nsenter", "setpriv"];

export async function probeHost({ engineSocket, askDaemon, etcd }: ProbeInit): Promise<HostFacts> {
  const isRoot = process.getuid?.() === 0;
  const canPing = isOnPath("ping");
  const [kernel, engine, member, keeper, takenPorts] = await Promise.all([
    isRoot ? probeKernel() : undefined,
    readEngine(engineSocket),
    readMember(askDaemon),
    readKeeper(),
    readTakenPorts(),
  ]);
  const published = keeper?.ports;
  const gossip = member?.state === "active" ? await readGossip(askDaemon) : undefined;
  const encryption =
    member?.state === "active"
      ? await probeEncryption(askDaemon, runTool, isRoot && canPing)
      : undefined;
  const managers = member?.isManager === true ? [] : (member?.managers ?? []);
  const nodes = member?.isManager === true ? await readNodes(askDaemon) : [];
  const missingTools = REQUIRED_TOOLS.filter((tool) => !isOnPath(tool));
  const isReadable = isRoot && missingTools.length === 0;
  const { closedInIptables, ...ofKernel } = isReadable
    ? await readKernel(canPing, engine)
    : NOTHING_READ;
  return {
    isRoot,
    release: release(),
    kernel,
    socket: { path: engineSocket, api: isClusterSocket(engineSocket) ? "cluster" : "engine" },
    missingTools,
    usesDnf: isOnPath("dnf") && !isOnPath("apt-get"),
    canPing,
    isClockKept: await isClockKept(),
    connections: hostProbes.connections(),
    limits: isReadable ? await probeLimits(runTool) : [],
    crashes: isRoot ? REPORTING_PROCESSES.flatMap((one) => readCrash(one) ?? []) : [],
    forwarding: readSysctl("net/ipv4/ip_forward") === "1",
    hasDefaultRoute: hasDefaultRoute(),
    hostRoutes: readHostRoutes(),
    hostAddresses: hostAddresses(ownInterfaces()),
    takenPorts,
    engine,
    member,
    conflictingPorts:
      published &&
      byReason(
        published.flatMap((hold) =>
          hold.state === "busy" ? [{ ...hold, publishedPort: hold.port }] : [],
        ),
      ),
    ...(keeper !== undefined && isOldRelease(keeper.version) ? { hasOldKeeper: true } : {}),
    unservedPorts: unserved(published ?? []),
    gossip,
    encryption,
    nodes,
    overlaySubnets: member?.state === "active" ? await readOverlaySubnets(askDaemon) : [],
    exposure: member?.isManager === true ? await readExposure(askDaemon) : undefined,
    snapshots:
      member?.isManager === true ? await readSnapshots(askDaemon, isOnPath("restic")) : undefined,
    proxy: await probeProxy(isRoot, closedInIptables),
    etcdProblem: await etcdProblem(etcd),
    isEtcdNamed: etcd !== undefined,
    managers: await Promise.all(managers.map(probeManager)),
    ...ofKernel,
    ways: ofKernel.mesh ? await probeWays(ofKernel.mesh, hostProbes.runsProxy()) : [],
  };
}

async function etcdProblem(program: string | undefined): Promise<string> {
  try {
    await checkEtcd(program);
    return "";
  } catch (error) {
    return messageOf(error);
  }
}

interface KernelReading extends Pick<HostFacts, "mesh" | "firewallLacks" | "firewallProblems"> {
  readonly closedInIptables: readonly number[];
}

const NOTHING_READ: KernelReading = {
  mesh: undefined,
  firewallLacks: [],
  firewallProblems: [],
  closedInIptables: [],
};

async function readKernel(
  canPing: boolean,
  engineFacts: EngineFacts | undefined,
): Promise<KernelReading> {
  // The test of the kernel reports the failure.
  const nft = await openNft().catch(() => undefined);
  if (nft === undefined) return NOTHING_READ;
  try {
    const tables = await new FilterTables(nft, runTool).read();
    const firewalld = await readFirewalld(nft);
    const untrusted = firewalld?.untrusted ?? [];
    return {
      mesh: await probeMesh(nft, runTool, canPing),
      firewallLacks: [
        ...tables.flatMap((table) =>
          forwardLacks(table).map((lack) => `${chainOf(table, lack)} lacks ${lack.rule}`),
        ),
        ...untrusted.map((link) => `firewalld has ${link} in no zone`),
      ],
      closedInIptables: [HTTP_PORT, HTTPS_PORT].filter((port) =>
        tables.some((table) => !table.isIPv6 && isClosedToAll(table, port)),
      ),
      firewallProblems: forwardingProblems({
        drops: tables.some(dropsWithoutEngine),
        engineRules: engineFacts?.usesNftables ? "none" : await readEngineRules(nft),
      }),
    };
  } finally {
    nft.close();
  }
}

function isOnPath(tool: string): boolean {
  return (process.env["PATH"] ?? "").split(":").some((directory) => {
    try {
      accessSync(join(directory, tool), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

async function readEngine(socketPath: string): Promise<EngineFacts | undefined> {
  const answer = await answerOf(engineSocketOf(socketPath), "/info");
  if (answer === undefined) return undefined;
  const info = decodeInfo(answer);
  return {
    version: info.ServerVersion ?? "of unknown version",
    swarm: info.Swarm.LocalNodeState || "inactive",
    isSwarmEmpty: await isSwarmEmpty(engineSocketOf(socketPath), info),
    usesNftables: isNftables(info),
    info: info.raw,
    disks: await disksOf(await dataDirectoriesOf(info)),
  };
}

/** Whether the Engine's own swarm has only this node, and nothing that leaving would delete. */
async function isSwarmEmpty(socketPath: string, { Swarm }: EngineInfo): Promise<boolean> {
  if (!Swarm.ControlAvailable || Swarm.Nodes !== 1) return false;
  const paths = ["/services", "/secrets", "/configs"];
  const lists = await Promise.all(paths.map((path) => answerOf(socketPath, path)));
  return lists.every((list) => Array.isArray(list) && list.length === 0);
}

/** The JSON answer at a socket. Undefined without an answer in time. */
async function answerOf(socketPath: string, path: string): Promise<unknown> {
  try {
    return await new EngineClient({ socketPath }).call("GET", path, { timeoutMs: ANSWER_MS });
  } catch {
    return undefined;
  }
}

/** Reads the keeper's status. Undefined without a keeper. */
async function readKeeper(): Promise<KeeperStatus | undefined> {
  try {
    return await new HTTPKeeperClient({ socketPath: KEEPER_SOCKET }).status();
  } catch {
    return undefined;
  }
}

function unserved(published: readonly PortResult[]): readonly string[] {
  const ports = published.filter(({ protocol }) => protocol === "sctp").map(nameOf);
  return ports.length === 0 || hasSCTP() ? [] : ports;
}

function nameOf({ port, protocol }: PortResult): string {
  return `${port}/${protocol}`;
}

const TCP_LISTEN = "0A";

/** Finds which of Weft's own ports are in use. In the kernel's tables, column 2 is ADDRESS:PORT in hexadecimal and column 4 the state. */
async function readTakenPorts(): Promise<readonly string[]> {
  const taken: string[] = [];
  for (const [port, protocol] of [
    [2377, "tcp"],
    [4789, "udp"],
    [7946, "udp"],
    [7946, "tcp"],
  ] as const) {
    const tables = await Promise.all(
      [protocol, `${protocol}6`].map((name) =>
        readFile(`/proc/net/${name}`, "utf8").catch(() => ""),
      ),
    );
    const rows = tables.flatMap((table) => table.split("\n").slice(1));
    const isTaken = rows.some((row) => {
      const [, local = "", , state] = row.trim().split(/\s+/);
      const isPort = Number.parseInt(local.split(":")[1] ?? "", 16) === port;
      return isPort && (protocol === "udp" || state === TCP_LISTEN);
    });
    if (isTaken) taken.push(`${port}/${protocol}`);
  }
  return taken;
}

/** Asks systemd whether the clock is synchronized. Undefined without systemd. */
async function isClockKept(): Promise<boolean | undefined> {
  if (!isOnPath("timedatectl")) return undefined;
  const args = ["show", "--property=NTPSynchronized", "--value"];
  const { status, stdout } = await runTool("timedatectl", args);
  return status === 0 ? stdout.trim() === "yes" : undefined;
}
