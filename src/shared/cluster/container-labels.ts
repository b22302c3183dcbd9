/**
 * Container labels that set options of `docker run` which services do not have. They are part of the task template, so a
 * change rolls out and back with the tasks. They are read from a spec only: a container also has its image's labels. Pure.
 */
import { onceForEach } from "../../base/data/memo.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { isWithinTypos, lettersOf, suggestion } from "../../base/text/typos.ts";
import {
  type Device,
  type GPURequest,
  parseBoolean,
  parseDevice,
  parseGPURequest,
  parseNamespace,
  parseSecurityOpts,
  parseSize,
  valuesOf,
} from "./container-values.ts";
import type { ContainerSpec } from "./objects.ts";

const PREFIX = "weft.container.";
/** A shorter option is one typo away from users' own words: `pid` from `id`. */
const DISTINCT_LENGTH = 7;

/** An option with its default value is absent. */
export interface ContainerOptions {
  readonly devices?: readonly Device[];
  readonly gpus?: readonly GPURequest[];
  readonly privileged?: true;
  readonly securityOpts?: readonly string[];
  readonly shmBytes?: number;
  readonly ipc?: string;
  readonly pid?: string;
}

interface ContainerLabel {
  readonly name: string;
  readonly value: string;
  readonly example: string;
  readonly help: string;
  readonly parse: (text: string) => ContainerOptions;
}

/** docs/CONFIGURATION.md lists them. */
export const CONTAINER_LABELS: readonly ContainerLabel[] = [
  {
    name: `${PREFIX}devices`,
    value: "HOST[:CONTAINER][:rwm]|CDI-NAME …",
    example: "/dev/dri /dev/ttyUSB0:/dev/modem:rw",
    help: "devices of the host; tasks run only on nodes that have them",
    parse: (text) => ({ devices: valuesOf(text).map(parseDevice) }),
  },
  {
    name: `${PREFIX}gpus`,
    value: "all|COUNT|KEY=VALUE,… …",
    example: "all",
    help: "GPUs of the host",
    parse: (text) => ({ gpus: valuesOf(text).map(parseGPURequest) }),
  },
  {
    name: `${PREFIX}privileged`,
    value: "true|false",
    example: "true",
    help: "all capabilities and devices, without seccomp and AppArmor",
    parse: (text) => (parseBoolean(text) ? { privileged: true } : {}),
  },
  {
    name: `${PREFIX}security-opt`,
    value: "OPTION …",
    example: "no-new-privileges apparmor=unconfined",
    help: "settings of seccomp, AppArmor and SELinux",
    parse: (text) => ({ securityOpts: parseSecurityOpts(text) }),
  },
  {
    name: `${PREFIX}shm-size`,
    value: "SIZE",
    example: "256m",
    help: "size of /dev/shm",
    parse: (text) => {
      const shmBytes = parseSize(text);
      return shmBytes === 0 ? {} : { shmBytes };
    },
  },
  {
    name: `${PREFIX}ipc`,
    value: "none|private|shareable|host|container:NAME",
    example: "host",
    help: "the IPC namespace",
    parse: (text) => ({ ipc: parseNamespace(text, ["none", "private", "shareable", "host"]) }),
  },
  {
    name: `${PREFIX}pid`,
    value: "host|container:NAME",
    example: "host",
    help: "the PID namespace",
    parse: (text) => ({ pid: parseNamespace(text, ["host"]) }),
  },
];

type Container = Pick<ContainerSpec, "labels" | "mounts">;

/** Undefined without options. A wrong label that an earlier version has stored has no effect, as in that version. */
export function containerOptionsOf(container: Container): ContainerOptions | undefined {
  if (container.labels === undefined) return undefined;
  const { options } = read(container);
  return Object.keys(options).length === 0 ? undefined : options;
}

/** One sentence with its fix for each label that is wrong, misspelled or without effect. */
export function containerLabelMistakes(container: Container): readonly string[] {
  const { labels = {} } = container;
  const misspelled = Object.keys(labels).flatMap((key) => {
    const meant = meantContainerLabel(key) ?? key;
    return meant === key
      ? []
      : `container label ${JSON.stringify(key)} has no effect: write ${meant}`;
  });
  return [...misspelled, ...read(container).mistakes, ...shmMistakes(container)];
}

/** The container label that a key stands for. Undefined for any other key. */
export function meantContainerLabel(key: string): string | undefined {
  const typed = lettersOf(key).replace(/^(?:com|io|org)(?=weft)/, "");
  return CONTAINER_LABELS.find(({ name }) => {
    const option = name.slice(PREFIX.length);
    const typos = option.length < DISTINCT_LENGTH ? 0 : 1;
    return key === `weft.${option}` || isWithinTypos(typos, typed, lettersOf(name));
  })?.name;
}

const read = onceForEach(({ labels = {} }: Container) => {
  const options: ContainerOptions = {};
  const mistakes: string[] = [];
  for (const [key, value] of Object.entries(labels)) {
    if (!key.startsWith(PREFIX)) continue;
    const label = CONTAINER_LABELS.find(({ name }) => name === key);
    if (label === undefined && meantContainerLabel(key) === undefined) mistakes.push(unknown(key));
    // An unset variable in a stack file gives an empty value.
    if (label === undefined || value.trim() === "") continue;
    try {
      Object.assign(options, label.parse(value.trim()));
    } catch (error) {
      if (!(error instanceof InvalidParameterError)) throw error;
      mistakes.push(`container label ${key}: ${error.message}. Example: ${label.example}`);
    }
  }
  return { options, mistakes };
});

function unknown(key: string): string {
  const options = CONTAINER_LABELS.map(({ name }) => name.slice(PREFIX.length));
  const meant = suggestion(key.slice(PREFIX.length), options);
  return `unknown container label ${key}: ${PREFIX} is followed by one of ${options.join(", ")}${meant}`;
}

/** The Engine ignores the size unless it makes /dev/shm itself. */
function shmMistakes(container: Container): readonly string[] {
  const { shmBytes, ipc = "private" } = read(container).options;
  if (shmBytes === undefined) return [];
  const beside = (other: string) => [
    `container label ${PREFIX}shm-size has no effect with ${other}: remove one of them`,
  ];
  if (ipc !== "private" && ipc !== "shareable") return beside(`${PREFIX}ipc=${ipc}`);
  const isMounted = container.mounts?.some(({ target }) => /^\/dev\/shm\/?$/.test(target));
  return isMounted ? beside("a mount at /dev/shm") : [];
}
