/** The description of a program in stacks/. */
import type { Recipe } from "../../src/lab/images.ts";

/** The subnet of the overlay network that all stacks and their clients share, without its last byte. */
export const SUBNET_PREFIX = "10.77.0";
/** Each host mounts one shared file system here. */
export const SHARED_MOUNT = "/opt/shared";

export interface Program {
  /** Also the name of its image. */
  readonly name: string;
  readonly image: Recipe;
  /** A stack file without `version` and `networks`. An update changes `$VERSION`. One task has to run on n3. */
  readonly stack: string;
  /** Runs in a process of its own, in the stacks' network. */
  readonly client: () => Client;
}

export interface Client {
  /** Sends one request, as an application does. Rejects if the program does not serve it. */
  readonly use: (id: string) => Promise<unknown>;
  /** The operators' check. Rejects while a part of the program does not work. */
  readonly check: () => Promise<Condition>;
}

export interface Condition {
  readonly harm?: Harm;
  /** Whether the task on n3 has lost its leading role. The next operation then needs a new deployment. */
  readonly hasFailedOver?: boolean;
}

/** Counts by their kind, such as "lost rows". */
export type Harm = Readonly<Record<string, number>>;

/** An image with BusyBox and the user `app`, which runs `start` as a shell script. */
export function imageOf(
  start: string,
  parts: Partial<Pick<Recipe, "programs" | "files" | "copied" | "node">> = {},
): Recipe {
  return {
    ...parts,
    programs: {
      "/bin/busybox": "busybox-static",
      "/usr/bin/getent": "libc-bin",
      ...parts.programs,
    },
    files: {
      "/etc/passwd": "root:x:0:0::/:/bin/sh\napp:x:999:999::/:/bin/sh\n",
      "/etc/group": "root:x:0:\napp:x:999:\n",
      "/etc/nsswitch.conf": "hosts: files dns\n",
      "/start": `#!/bin/sh\n${start}\n`,
      ...parts.files,
    },
    directories: ["/data", "/run", "/tmp"],
    applets: true,
    config: {
      Entrypoint: ["/start"],
      Cmd: [],
      Env: ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/bin"],
    },
  };
}
