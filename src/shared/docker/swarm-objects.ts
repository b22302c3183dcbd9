/** The objects of a Docker Swarm's API, with the fields that Weft reads. Weft's own API returns them too. */
import * as v from "valibot";
import {
  decoder,
  flag,
  labels,
  list,
  object,
  optionalNumber,
  optionalText,
  text,
  texts,
} from "./fields.ts";

const Version = object({ Index: optionalNumber });

/** `GET /swarm`. */
export const decodeSwarm = decoder(object({ ID: text, Version, Spec: object({ Labels: labels }) }));

const node = object({
  ID: text,
  Version,
  Spec: object({ Role: text, Availability: text, Labels: labels }),
  Status: object({ State: text, Message: text, Addr: text }),
  ManagerStatus: object({ Addr: text }),
  Description: object({
    Hostname: text,
    Platform: object({ OS: text, Architecture: text }),
    Engine: object({ Labels: labels }),
  }),
});
export type SwarmNode = ReturnType<typeof decodeNode>;
export const decodeNode = decoder(node);
export const decodeNodes = decoder(list(node));

/** A secret or a config. */
export type SwarmSecret = ReturnType<typeof decodeSecrets>[number];
export const decodeSecrets = decoder(
  list(
    object({
      ID: text,
      Spec: object({ Name: text, Data: text, Driver: v.optional(object({ Name: optionalText })) }),
    }),
  ),
);

const attachments = list(object({ Target: text }));
const ports = list(
  object({
    Protocol: text,
    TargetPort: optionalNumber,
    PublishedPort: optionalNumber,
    PublishMode: text,
  }),
);
const mount = object({
  Type: text,
  Source: optionalText,
  Target: text,
  ReadOnly: flag,
  VolumeOptions: object({ DriverConfig: object({ Name: optionalText }) }),
});
const serviceSpec = object({
  Name: text,
  Labels: labels,
  Mode: object({
    Replicated: v.optional(object({ Replicas: optionalNumber })),
    ReplicatedJob: v.optional(object({})),
    GlobalJob: v.optional(object({})),
  }),
  TaskTemplate: object({
    ContainerSpec: object({
      Image: text,
      Mounts: list(mount),
      Secrets: list(object({ SecretID: text })),
      Configs: list(object({ ConfigID: text })),
    }),
    Placement: object({ Constraints: texts }),
    RestartPolicy: object({ Condition: optionalText }),
    Networks: v.nullish(attachments),
  }),
  /** The deprecated place of `TaskTemplate.Networks`. */
  Networks: attachments,
  EndpointSpec: object({ Ports: ports }),
});
export type SwarmServiceSpec = ReturnType<typeof decodeServiceSpec>;
export const decodeServiceSpec = decoder(serviceSpec);

const service = object({
  ID: text,
  Version,
  Spec: serviceSpec,
  Endpoint: object({ Ports: ports }),
});
export type SwarmService = ReturnType<typeof decodeService>;
export const decodeService = decoder(service);
export const decodeServices = decoder(list(service));

export type SwarmTask = ReturnType<typeof decodeTasks>[number];
export const decodeTasks = decoder(
  list(
    object({
      ServiceID: text,
      NodeID: text,
      Slot: optionalNumber,
      CreatedAt: text,
      DesiredState: text,
      Status: object({
        State: text,
        Err: optionalText,
        ContainerStatus: object({ ContainerID: optionalText }),
      }),
    }),
  ),
);
