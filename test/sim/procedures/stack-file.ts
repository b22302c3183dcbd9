/** A service as a stack file declares it, and its spec in Docker's API. */
import { defined } from "../../../src/base/data/defined.ts";
import { TARGET_PORT } from "../cluster/edges/programs.ts";
import type { ServiceSpec } from "../cluster/operations/specs.ts";

export interface Declared {
  readonly name: string;
  readonly image: string;
  /** As "pgdata:/data:ro", or with a path of the host. */
  readonly volumes: readonly string[];
  /** The `driver_opts` of its volumes. */
  readonly options?: Readonly<Record<string, string>>;
  /** The paths in which the program commits rows. */
  readonly writes: readonly string[];
  readonly replicas?: number | "global";
  /** A constraint on the host's name. */
  readonly on?: string;
  readonly port?: number;
  readonly config?: string;
}

export function specOf(declared: Declared, configID: string | undefined): ServiceSpec {
  const { name, image, volumes, options, replicas = 1, on, port, config } = declared;
  const Labels = { "com.docker.stack.namespace": "shop" };
  const Mounts = volumes.map((volume) => {
    const [Source, Target, mode] = volume.split(":");
    if (Source?.startsWith("/")) return { Type: "bind", Source, Target, ReadOnly: mode === "ro" };
    const DriverConfig = options && { Options: options };
    const VolumeOptions = { Labels, ...defined({ DriverConfig }) };
    return { Type: "volume", Source, Target, ReadOnly: mode === "ro", VolumeOptions };
  });
  const File = { Name: "/site.conf", UID: "0", GID: "0", Mode: 0o444 };
  const Configs = config && [{ ConfigID: configID, ConfigName: config, File }];
  return {
    Name: name,
    Labels,
    TaskTemplate: {
      ContainerSpec: { Image: image, Labels, Mounts, ...defined({ Configs }) },
      Placement: { Constraints: on === undefined ? [] : [`node.hostname==${on}`] },
    },
    Mode: replicas === "global" ? { Global: {} } : { Replicated: { Replicas: replicas } },
    EndpointSpec: { Ports: port ? [{ TargetPort: TARGET_PORT, PublishedPort: port }] : [] },
  };
}
