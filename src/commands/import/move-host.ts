/** Moves this host from its Docker Swarm to a Weft cluster. */

import { type Clock, delay } from "../../base/clock.ts";
import { type Json, recordOf } from "../../base/data/decode.ts";
import { ConflictError, messageOf, UnavailableError } from "../../base/errors.ts";
import { commandLine } from "../../base/text/shell-command.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { decodeContainerRows, decodeNetworks } from "../../shared/docker/engine-objects.ts";
import {
  decodeNode,
  decodeSecrets,
  decodeServices,
  decodeSwarm,
} from "../../shared/docker/swarm-objects.ts";
import { COPIED_LABEL } from "./copied-mark.ts";
import { archiveState } from "./state-archive.ts";
import { readInfo, readList, readNodes } from "./swarm-snapshot.ts";

const POLL_MS = 1_000;
const DRAIN_MS_MAX = 30 * 60_000;
const DEMOTION_MS_MAX = 60_000;

export interface MoveHostInit {
  /** This host's Engine, which is in the old Swarm. */
  readonly engine: EngineClient;
  /** This host's Weft daemon, which is in no cluster yet. */
  readonly weft: EngineClient;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** `address:port` of a manager in the Weft cluster. */
  readonly manager: string;
  readonly token: string;
  /** Whether the user accepts that the old Swarm ends with this host. */
  readonly isLast: boolean;
  /** The path for a backup of the old Swarm's state, which a move back needs. */
  readonly backupFile: string;
  /** Throws when this host or the new cluster is not ready. */
  readonly check: () => Promise<void>;
  readonly onProgress: (text: string) => void;
}

export async function moveHost(init: MoveHostInit): Promise<void> {
  const { engine, weft, manager, token, onProgress, backupFile } = init;
  const before = (await readInfo(engine)).Swarm;
  if (before.LocalNodeState !== "active") {
    throw new ConflictError(
      "this host's Engine is in no Swarm: use 'docker swarm join' at Weft's socket",
    );
  }
  // Weft's daemon has to answer, or the host would be in neither cluster.
  const member = recordOf(await weft.call("GET", "/weft/node").catch(noDaemon));
  if (member["LocalNodeState"] !== "inactive")
    throw new ConflictError("this host is in a cluster of Weft's already");
  const self = before.NodeID;
  const isManager = before.ControlAvailable;
  const isLast = isManager && (await isLastManager(self, engine));
  if (isLast) await mayEndSwarm(init);
  await noContainerInNetworks(engine);
  onProgress("checking this host and the way to its new manager");
  await init.check();
  const earlier = isManager ? await changeSelf(engine, self, { Availability: "drain" }) : undefined;
  try {
    await drained(isManager, init);
    await archiveState((await readInfo(engine)).DockerRootDir ?? "/var/lib/docker", init);
    init.signal.throwIfAborted();
    if (isManager && !isLast) await demoted(self, init);
    await engine.call("POST", "/swarm/leave", { query: { force: isLast } });
  } catch (error) {
    if (earlier !== undefined) await undoDrain(self, earlier, init);
    throw error;
  }
  onProgress(`left the old Swarm; its state is kept in ${backupFile}`);
  const body = { ListenAddr: "0.0.0.0:2377", RemoteAddrs: [manager], JoinToken: token };
  try {
    await weft.call("POST", "/swarm/join", { body });
  } catch (error) {
    throw new UnavailableError(
      `this host has left its Swarm and could not join ${manager}: ${messageOf(error)}. Join by hand: ${commandLine("docker", "-H", "unix:///run/weft.sock", "swarm", "join", "--token", "TOKEN", manager)}`,
      { cause: error },
    );
  }
  onProgress(`joined the cluster of ${manager}`);
  if (isLast) {
    onProgress(
      "the old Swarm has ended. Start held services with 'weft import start NAME --ended'",
    );
  }
}

/** Lets a manager that stays run tasks again. Services with a volume there would run nowhere. */
async function undoDrain(self: string, { Availability }: Json, init: MoveHostInit): Promise<void> {
  await changeSelf(init.engine, self, { Availability }).catch(() =>
    init.onProgress(
      `this host stays drained. On a manager of the old Swarm: ${commandLine("docker", "node", "update", "--availability", "active", self)}`,
    ),
  );
}

function noDaemon(error: unknown): never {
  throw new UnavailableError(
    `no weft daemon answers on this host, so it stays where it is: ${messageOf(error)}`,
  );
}

/**
 * Throws if users' own containers are in the old Swarm's networks. A drain ends only tasks, so these overlay networks
 * and their tunnels would stay on the host and conflict with Weft's.
 */
async function noContainerInNetworks(engine: EngineClient): Promise<void> {
  const scope = JSON.stringify({ scope: ["swarm"] });
  const listed = await engine.call("GET", "/networks", { query: { filters: scope } });
  const overlays = new Set(decodeNetworks(listed).map(({ Id }) => Id));
  const query = { filters: JSON.stringify({ "is-task": ["false"] }) };
  const containers = decodeContainerRows(await engine.call("GET", "/containers/json", { query }));
  const attached = containers.filter(({ NetworkSettings }) => {
    const networks = Object.values(NetworkSettings.Networks);
    return networks.some(({ NetworkID }) => overlays.has(NetworkID));
  });
  if (attached.length === 0) return;
  const names = attached.map(({ Names }) => Names[0]?.replace("/", ""));
  throw new ConflictError(
    `containers of your own are in the old Swarm's networks: ${names.join(", ")}. Remove them, and start them again after the move`,
  );
}

async function isLastManager(self: string, engine: EngineClient): Promise<boolean> {
  const nodes = await readNodes(engine);
  return nodes.every(({ ID, Spec }) => Spec.Role !== "manager" || ID === self);
}

/** Throws unless the old Swarm may end with this host. */
async function mayEndSwarm({ engine, isLast }: MoveHostInit): Promise<void> {
  const missing = await notCopied(engine);
  if (!isLast) {
    const what =
      missing.length === 0
        ? ""
        : ` Not in Weft: ${missing.join(", ")}. Run 'weft import copy' first.`;
    throw new ConflictError(
      `this host is the last manager: the old Swarm's services and secrets end with it.${what} Add --last to continue`,
    );
  }
  if (missing.length > 0) {
    throw new ConflictError(
      `not in Weft: ${missing.join(", ")}. Run 'weft import copy' first. Remove from the old Swarm what it cannot copy`,
    );
  }
}

/** Resolves with the node's earlier definition. */
async function changeSelf(engine: EngineClient, self: string, change: Json): Promise<Json> {
  const { Spec, Version } = decodeNode(await engine.call("GET", `/nodes/${self}`));
  const body = { ...Spec.raw, ...change };
  await engine.call("POST", `/nodes/${self}/update`, { query: { version: Version.Index }, body });
  return Spec.raw;
}

/** Demotes this host in the old Swarm, and waits until it is no manager. The other managers continue. */
async function demoted(
  self: string,
  { engine, clock, signal, onProgress }: MoveHostInit,
): Promise<void> {
  await changeSelf(engine, self, { Role: "worker" });
  const until = clock.monotonic() + DEMOTION_MS_MAX;
  for (;;) {
    if (!(await readInfo(engine)).Swarm.ControlAvailable) break;
    if (clock.monotonic() > until) {
      throw new ConflictError(
        "this host is still a manager of its Swarm: see 'docker node ls'. It has not left",
      );
    }
    await delay(clock, "demotion", POLL_MS, signal);
  }
  onProgress("the other managers of the old Swarm continue without this one");
}

/**
 * The old Swarm's objects that are not in Weft. A complete copy leaves a label with the copied IDs in the old Swarm.
 */
async function notCopied(engine: EngineClient): Promise<readonly string[]> {
  const { Spec } = decodeSwarm(await engine.call("GET", "/swarm"));
  const copied = (Spec.Labels[COPIED_LABEL] ?? "").split(" ");
  const missing = async (kind: string) => {
    const all = await readList(engine, `/${kind}s`);
    return (kind === "service" ? decodeServices(all) : decodeSecrets(all))
      .filter(({ ID }) => !copied.includes(ID))
      .map((one) => `${kind} ${one.Spec.Name}`);
  };
  return (await Promise.all(["service", "secret", "config"].map(missing))).flat();
}

async function drained(
  isDraining: boolean,
  { engine, clock, signal, onProgress }: MoveHostInit,
): Promise<void> {
  const { Name } = await readInfo(engine);
  const hint = isDraining
    ? ""
    : `. On a manager of the old Swarm: ${commandLine("docker", "node", "update", "--availability", "drain", Name)}`;
  const until = clock.monotonic() + DRAIN_MS_MAX;
  const query = { filters: JSON.stringify({ "is-task": ["true"] }) };
  let shown = -1;
  for (;;) {
    signal.throwIfAborted();
    const tasks = decodeContainerRows(await engine.call("GET", "/containers/json", { query }));
    if (tasks.length === 0) return onProgress("no task of the old Swarm runs here");
    if (tasks.length !== shown) {
      onProgress(`${tasks.length} tasks of the old Swarm run here${hint}`);
    }
    shown = tasks.length;
    if (clock.monotonic() > until) {
      const names = tasks.map(({ Names }) => Names[0]);
      throw new ConflictError(
        `still running after 30 min: ${names.join(", ")}. Nothing was changed`,
      );
    }
    await delay(clock, "drain", POLL_MS, signal);
  }
}
