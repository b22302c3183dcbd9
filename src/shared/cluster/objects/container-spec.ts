/** The specification of a task's container. */
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import type { Labels } from "./meta.ts";

/** The propagation of bind mounts that name none. */
export const DEFAULT_PROPAGATION = "rprivate";

export interface Mount {
  readonly type: "bind" | "volume" | "tmpfs" | "npipe" | "image" | "cluster";
  readonly source?: string;
  readonly target: string;
  readonly readOnly?: boolean;
  readonly consistency?: string;
  readonly bindOptions?: Readonly<Record<string, unknown>>;
  readonly volumeOptions?: Readonly<Record<string, unknown>>;
  readonly imageOptions?: Readonly<Record<string, unknown>>;
  readonly tmpfsOptions?: Readonly<Record<string, unknown>>;
}

/** Durations in nanoseconds. */
export interface HealthConfig {
  readonly test?: readonly string[];
  readonly interval?: number;
  readonly timeout?: number;
  readonly retries?: number;
  readonly startPeriod?: number;
  readonly startInterval?: number;
}

export interface Ulimit {
  readonly name: string;
  readonly soft: number;
  readonly hard: number;
}

export interface DNSConfig {
  readonly nameservers?: readonly string[];
  readonly search?: readonly string[];
  readonly options?: readonly string[];
}

/** The path, owner and mode of a secret or config in a container. */
export interface FileTarget {
  /** A path. A relative one is below /run/secrets for a secret, and below / for a config. */
  readonly name: string;
  /** A number as text. */
  readonly uid: string;
  readonly gid: string;
  /** Permission bits. */
  readonly mode: number;
}

export interface SecretReference {
  readonly secretID: SecretID;
  readonly secretName: string;
  readonly file?: FileTarget;
}

export interface ConfigReference {
  readonly configID: ConfigID;
  readonly configName: string;
  readonly file?: FileTarget;
  /** Set in place of `file` if the Engine itself reads the config. */
  readonly runtime?: Readonly<Record<string, never>>;
}

export interface ContainerSpec {
  readonly image: string;
  readonly labels?: Labels;
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly hostname?: string;
  readonly env?: readonly string[];
  readonly dir?: string;
  readonly user?: string;
  readonly groups?: readonly string[];
  readonly stopSignal?: string;
  readonly tty?: boolean;
  readonly openStdin?: boolean;
  readonly readOnly?: boolean;
  readonly mounts?: readonly Mount[];
  readonly secrets?: readonly SecretReference[];
  readonly configs?: readonly ConfigReference[];
  /** Nanoseconds, by default 10 s. */
  readonly stopGracePeriod?: number;
  readonly healthcheck?: HealthConfig;
  readonly hosts?: readonly string[];
  readonly dnsConfig?: DNSConfig;
  readonly init?: boolean;
  readonly isolation?: string;
  readonly sysctls?: Labels;
  readonly capabilityAdd?: readonly string[];
  readonly capabilityDrop?: readonly string[];
  readonly ulimits?: readonly Ulimit[];
  readonly privileges?: Privileges;
  /** From -1000 to 1000, by default 0. */
  readonly oomScoreAdj?: number;
}

/** A container's security options. The runtime's defaults apply to absent ones. */
export interface Privileges {
  /** For Windows containers: where their credentials are. One field is set. The Engine rejects tasks with it on Linux. */
  readonly credentialSpec?: {
    readonly config?: string;
    readonly file?: string;
    readonly registry?: string;
  };
  readonly seLinuxContext?: {
    readonly disable?: boolean;
    readonly user?: string;
    readonly role?: string;
    readonly type?: string;
    readonly level?: string;
  };
  readonly seccomp?: {
    readonly mode?: "default" | "unconfined" | "custom";
    /** JSON in base64, for mode custom. */
    readonly profile?: string;
  };
  readonly appArmor?: { readonly mode?: "default" | "disabled" };
  readonly noNewPrivileges?: boolean;
}
