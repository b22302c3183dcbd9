/**
 * The fields of Docker's JSON that the discovery socket shows: those that Traefik, Prometheus and `docker service ls` read. Passwords also
 * stand in commands, health checks, driver options and errors, so a field is hidden until it is listed here.
 */
import { isRecord, recordOf } from "../../../base/data/decode.ts";

/** The allowed fields of a JSON value. `true` allows a string, number or flag. The shape of a list is that of its items. */
export type Shape = true | "labels" | { readonly [field: string]: Shape };

const PORT = values("Name", "Protocol", "TargetPort", "PublishedPort", "PublishMode");
const TASK_SPEC: Shape = { ContainerSpec: { Image: true, Hostname: true, Labels: "labels" } };

export const SERVICE: Shape = {
  ID: true,
  Spec: {
    Name: true,
    Labels: "labels",
    TaskTemplate: TASK_SPEC,
    Mode: {
      Replicated: values("Replicas"),
      Global: {},
      ReplicatedJob: values("MaxConcurrent", "TotalCompletions"),
      GlobalJob: {},
    },
    EndpointSpec: values("Mode"),
  },
  Endpoint: { Ports: PORT, VirtualIPs: values("NetworkID", "Addr") },
  UpdateStatus: values("State"),
  ServiceStatus: values("RunningTasks", "DesiredTasks", "CompletedTasks"),
};

export const TASK: Shape = {
  ...values("ID", "ServiceID", "NodeID", "Slot", "DesiredState"),
  Spec: TASK_SPEC,
  Status: { State: true, ContainerStatus: values("ContainerID"), PortStatus: { Ports: PORT } },
  NetworksAttachments: { Network: { ID: true, Spec: values("Name") }, Addresses: true },
};

export const NODE: Shape = {
  ID: true,
  Spec: { Name: true, Role: true, Availability: true, Labels: "labels" },
  Description: {
    Hostname: true,
    Platform: values("Architecture", "OS"),
    Engine: values("EngineVersion"),
  },
  Status: values("State", "Addr"),
  ManagerStatus: values("Leader", "Reachability", "Addr"),
};

export const NETWORK: Shape = {
  ...values("Id", "Name", "Scope", "Driver", "Internal", "Ingress"),
  Labels: "labels",
};

/** Whether the socket shows the label. Weft's own labels are hidden, because a route's headers can hold tokens. */
export function isShownLabel(key: string): boolean {
  return !/^\W*weft\b/i.test(key);
}

/** Copies the parts of a JSON value that the shape allows. */
export function allowedPart(value: unknown, shape: Shape): unknown {
  if (Array.isArray(value)) return value.map((item) => allowedPart(item, shape));
  if (shape === true) return isRecord(value) ? undefined : value;
  if (shape === "labels") {
    return Object.fromEntries(Object.entries(recordOf(value)).filter(([key]) => isShownLabel(key)));
  }
  if (!isRecord(value)) return undefined;
  const fields = Object.entries(shape);
  return Object.fromEntries(fields.map(([key, inner]) => [key, allowedPart(value[key], inner)]));
}

function values(...fields: readonly string[]): Readonly<Record<string, true>> {
  return Object.fromEntries(fields.map((field) => [field, true]));
}
