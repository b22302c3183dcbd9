/** Converts the Engine's `GET /containers/{id}/json` to a container's state. */

import { listOf, numberOf, recordOf, stringOf } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import { TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { ContainerHealth, ContainerPhase, ContainerState } from "../runtime.ts";

/**
 * Errors of a start that the Engine aborted, because it was shutting down or, since 23.0, because its client went away. The
 * container is not at fault. The Engine's store of networks may be closed by then.
 */
export const CUT_SHORT =
  /(transport|connection) is closing|context canceled|open : no such file|database not open/;
/** The error of the next attempt, until the restarted Engine has cleaned up. */
export const LEFT_BEHIND = /already exists in network/;

/** Undefined for containers that belong to no task. */
export function containerStateOf(inspected: unknown): ContainerState | undefined {
  const container = recordOf(inspected);
  const state = recordOf(container["State"]);
  const config = recordOf(container["Config"]);
  const network = recordOf(container["NetworkSettings"]);
  const containerID = stringOf(container["Id"]);
  const taskID = stringOf(recordOf(config["Labels"])[TASK_LABEL]);
  if (containerID === undefined || taskID === undefined) return undefined;
  const phase = phaseOf(stringOf(state["Status"]));
  const error = stringOf(state["Error"]);
  const failure = isOfTask(error) ? error : undefined;
  // A container that could not start has an exit code too, such as 127 for a missing program.
  const hasEnded = phase === "exited" || (phase === "created" && failure !== undefined);
  return {
    containerID,
    taskID,
    phase,
    health: phase === "running" ? healthOf(state["Health"]) : "none",
    ...defined({
      isChecked: isCheck(config["Healthcheck"]) || undefined,
      pid: phase === "running" ? numberOf(state["Pid"]) : undefined,
      sandboxKey: (phase === "running" && stringOf(network["SandboxKey"])) || undefined,
      stopSignal: stringOf(config["StopSignal"]) || undefined,
      exposedPorts: exposedOf(config["ExposedPorts"]),
      exitCode: hasEnded ? numberOf(state["ExitCode"]) : undefined,
      error: failure,
      oomKilled: state["OOMKilled"] === true ? true : undefined,
    }),
  };
}

function isOfTask(error = ""): boolean {
  return error !== "" && !CUT_SHORT.test(error) && !LEFT_BEHIND.test(error);
}

/** The same for a row of `GET /containers/json`, which has fewer fields. */
export function containerStateOfRow(row: unknown): ContainerState | undefined {
  const { Id, Labels, State } = recordOf(row);
  return containerStateOf({ Id, Config: { Labels }, State: { Status: State } });
}

/** The containers' states in the Engine's list, as a text for comparisons. */
export function outlineOf(rows: readonly unknown[]): string {
  const states = rows.map((row) => {
    const { Id, State, Status } = recordOf(row);
    const status = stringOf(Status) ?? "";
    // As "Up 5 minutes (healthy)".
    const health = status.startsWith("Up ") ? status.split("(").at(1) : undefined;
    return `${stringOf(Id)} ${stringOf(State)} ${health}`;
  });
  return states.sort().join("\n");
}

/** Converts "80/tcp" to "tcp/80". */
function exposedOf(ports: unknown): readonly string[] | undefined {
  const keys = Object.keys(recordOf(ports)).flatMap((key) => {
    const [, port, protocol] = /^(\d+)\/(tcp|udp|sctp)$/.exec(key) ?? [];
    return port === undefined ? [] : `${protocol}/${port}`;
  });
  return keys.length === 0 ? undefined : keys;
}

function phaseOf(status: string | undefined): ContainerPhase {
  if (status === "created") return "created";
  const lives = status === "running" || status === "paused" || status === "restarting";
  return lives ? "running" : "exited";
}

/** The test `NONE` turns off the image's health check. */
function isCheck(healthcheck: unknown): boolean {
  const [kind = "NONE"] = listOf(recordOf(healthcheck)["Test"]);
  return kind !== "NONE";
}

/** Only for running containers: the Engine calls every stopped one unhealthy. */
function healthOf(health: unknown): ContainerHealth {
  const status = stringOf(recordOf(health)["Status"]);
  return status === "starting" || status === "healthy" || status === "unhealthy" ? status : "none";
}
