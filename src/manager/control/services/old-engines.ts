/** Settings of services that older Docker Engines ignore without an error. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { SYSCTLS_OPTION } from "../../../shared/cluster/networks/endpoint-options.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type {
  ContainerSpec,
  Mount,
  Node,
  ServiceSpec,
  TaskSpec,
} from "../../../shared/cluster/objects.ts";

interface Setting {
  readonly name: string;
  /** The first major version of the Engine that applies it. */
  readonly since: number;
  readonly isSet: (container: ContainerSpec, task: TaskSpec) => boolean;
  /** It is a restriction, without which a task could write where it should not. */
  readonly restricts?: true;
}

const inMount =
  (valueOf: (mount: Mount) => unknown) =>
  ({ mounts = [] }: ContainerSpec) =>
    mounts.some((mount) => valueOf(mount) !== undefined);

const SETTINGS: readonly Setting[] = [
  {
    name: "the subpath of a volume",
    since: 26,
    isSet: inMount(({ volumeOptions }) => volumeOptions?.["subpath"]),
    restricts: true,
  },
  {
    name: "bind-recursive=readonly",
    since: 25,
    isSet: inMount(({ bindOptions }) => bindOptions?.["readOnlyForceRecursive"]),
    restricts: true,
  },
  {
    name: "the options of a tmpfs mount",
    since: 27,
    isSet: inMount(({ tmpfsOptions }) => tmpfsOptions?.["options"]),
  },
  {
    name: `a network's driver option ${SYSCTLS_OPTION}`,
    since: 27,
    isSet: (_, { networks = [] }) =>
      networks.some(({ driverOpts = {} }) => SYSCTLS_OPTION in driverOpts),
  },
  {
    name: "the start interval of a health check",
    since: 25,
    isSet: ({ healthcheck }) => healthcheck?.startInterval !== undefined,
  },
];

/** The number of nodes that a message names. */
const NAMED_MAX = 5;

/** One warning for each setting that some node ignores. */
export function oldEngineWarnings(spec: ServiceSpec, nodes: readonly Node[]): readonly string[] {
  return ignoredSettings(spec, nodes).map(({ message }) => message);
}

/** Refuses a restriction that no node applies. `docker stack deploy` prints no warning about a new service. */
export function refuseIgnoredRestrictions(spec: ServiceSpec, nodes: readonly Node[]): void {
  const refused = ignoredSettings(spec, nodes).find(({ isRefused }) => isRefused);
  if (refused !== undefined) throw new InvalidParameterError(refused.message);
}

function ignoredSettings({ taskTemplate }: ServiceSpec, nodes: readonly Node[]) {
  const engines = nodes.flatMap((node) =>
    nodeStateOf(node).kind === "left" ? [] : (node.description ?? []),
  );
  return SETTINGS.filter(({ isSet }) => isSet(taskTemplate.containerSpec, taskTemplate)).flatMap(
    (setting) => {
      const { name, since, restricts = false } = setting;
      const old = engines.filter(({ engine }) => Number.parseInt(engine.engineVersion, 10) < since);
      if (old.length === 0) return [];
      const named = old.slice(0, NAMED_MAX).map(({ hostname }) => hostname);
      const where = [...named, ...(old.length > NAMED_MAX ? ["…"] : [])].join(", ");
      const message = `Docker Engines before ${since} ignore ${name}: remove it, or update the Engine on ${where}`;
      return [{ message, isRefused: restricts && old.length === engines.length }];
    },
  );
}
