/** Converts the Engine's `GET /containers/{id}/json` to a container's state. */

import type { Json } from "../../../base/data/decode.ts";
import { defined, present } from "../../../base/data/defined.ts";
import { TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import {
  type ContainerRow,
  type DockerEndpoint,
  decodeContainer,
} from "../../../shared/docker/engine-objects.ts";
import { UNKNOWN_NETWORK } from "../../../shared/plugins/network-plugin.ts";
import type { ContainerHealth, ContainerState } from "../engine.ts";
import { CONTAINER_PHASES } from "./engine-reports.ts";

/**
 * Errors of a start that the Engine aborted, because it was shutting down or, since 23.0, because its client went away. The
 * container is not at fault. The Engine's store of networks may be closed by then.
 */
export const CUT_SHORT =
  /(transport|connection) is closing|context canceled|open : no such file|database not open/;
/** The error of the next attempt, until the restarted Engine has cleaned up. */
export const LEFT_BEHIND = /already exists in network/;
/** The failed checks in a row after which the Engine calls a container unhealthy, unless its check names a number. */
const DEFAULT_RETRIES = 3;

/** The container's state. Undefined for containers that belong to no task. */
export function containerStateOf(inspected: unknown): ContainerState | undefined {
  const { Id: containerID, State, Config, Mounts, NetworkSettings } = decodeContainer(inspected);
  const taskID = Config.Labels[TASK_LABEL];
  if (containerID === undefined || taskID === undefined) return undefined;
  const phase = CONTAINER_PHASES[State.Status] ?? "exited";
  const failure = isOfTask(State.Error) ? State.Error : undefined;
  // A container that could not start has an exit code too, such as 127 for a missing program.
  const hasExitCode = phase === "exited" || (phase === "created" && failure !== undefined);
  const { ExitCode: checkCode, Output: output = "" } = State.Health.Log.at(-1) ?? {};
  const imageVolumes = Object.keys(Config.Volumes);
  const sources = Mounts.map(({ Destination, Source }) => [Destination, Source] as const);
  return {
    containerID,
    taskID,
    phase,
    health: phase === "running" ? healthOf(State.Health, Config.Healthcheck.Retries) : "none",
    ...defined({
      isPaused: State.Status === "paused" || undefined,
      isChecked: isCheck(Config.Healthcheck.Test) || undefined,
      failedCheck: checkCode ? { exitCode: checkCode, output } : undefined,
      pid: phase === "running" ? State.Pid : undefined,
      sandboxKey: (phase === "running" && NetworkSettings.SandboxKey) || undefined,
      gateways:
        phase === "running" ? gatewaysOf(Object.values(NetworkSettings.Networks)) : undefined,
      stopSignal: Config.StopSignal || undefined,
      exposedPorts: exposedOf(Config.ExposedPorts),
      exitCode: hasExitCode ? State.ExitCode : undefined,
      error: failure,
      oomKilled: State.OOMKilled || undefined,
      mountSources: imageVolumes.length > 0 ? Object.fromEntries(sources) : undefined,
    }),
    ...present({ imageVolumes }),
  };
}

function gatewaysOf(endpoints: readonly DockerEndpoint[]): ContainerState["gateways"] {
  if (endpoints.length < 2) return undefined;
  const pairs = endpoints.flatMap(({ IPAddress = "", Gateway, GlobalIPv6Address, IPv6Gateway }) => [
    [IPAddress, Gateway] as const,
    [GlobalIPv6Address, IPv6Gateway] as const,
  ]);
  return Object.fromEntries(pairs.filter((pair) => !pair.includes("")));
}

function isOfTask(error: string): boolean {
  if (error === "" || error.includes(UNKNOWN_NETWORK)) return false;
  return !CUT_SHORT.test(error) && !LEFT_BEHIND.test(error);
}

/** The same for a row of `GET /containers/json`, which has fewer fields. */
export function containerStateOfRow({
  Id,
  Labels,
  State,
}: ContainerRow): ContainerState | undefined {
  const state = containerStateOf({ Id, Config: { Labels }, State: { Status: State } });
  return state && { ...state, isOutline: true };
}

/** The containers' states in the Engine's list, as a text for comparisons. */
export function outlineOf(rows: readonly ContainerRow[]): string {
  const states = rows.map(({ Id, State, Status }) => {
    // As "Up 5 minutes (healthy)" or "Exited (0) 5 minutes ago".
    return `${Id} ${State} ${/\([^()]*\)/.exec(Status)?.[0]}`;
  });
  return states.sort().join("\n");
}

/** Converts "80/tcp" to "tcp/80". */
function exposedOf(ports: Json): readonly string[] | undefined {
  const keys = Object.keys(ports).flatMap((key) => {
    const [, port, protocol] = /^(\d+)\/(tcp|udp|sctp)$/.exec(key) ?? [];
    return port === undefined ? [] : `${protocol}/${port}`;
  });
  return keys.length === 0 ? undefined : keys;
}

/** Whether the test is a health check. The test `NONE` turns off the image's health check. */
export function isCheck([kind = "NONE"]: readonly string[]): boolean {
  return kind !== "NONE";
}

/**
 * The container's health. The Engine calls a container unhealthy whenever it ends its checks, as in `docker pause`, and
 * until the next check passes. Such a container awaits a result, like one that starts.
 */
function healthOf(
  {
    Status,
    FailingStreak = 0,
  }: { readonly Status: string; readonly FailingStreak?: number | undefined },
  retries: number | undefined,
): ContainerHealth {
  if (Status === "unhealthy")
    return FailingStreak >= (retries || DEFAULT_RETRIES) ? "unhealthy" : "starting";
  return Status === "starting" || Status === "healthy" ? Status : "none";
}
