/** Recognizes what a node lacks in the error of a task that could not start. The texts are the Engine's and runc's. */
import type { MissingKind } from "../../../../shared/cluster/objects.ts";
import { lacksImage } from "../../../../shared/cluster/stored-texts.ts";

/** The first entry counts whose parts are all in the error. */
const ERRORS: readonly (readonly [MissingKind, ...string[]])[] = [
  ["device", "error gathering device information"],
  ["device", "could not select device driver"],
  ["device", "failed to discover gpu vendor"],
  // A device as a bind mount.
  ["device", "bind source path does not exist: /dev/"],
  // From NVIDIA's runtime.
  ["device", "unresolvable cdi devices"],
  ["device", "nvidia-container-cli: device error"],
  ["device", "nvidia-container-cli: initialization error"],
  ["mount", "bind source path does not exist"],
  ["mount", "failed to mount local volume", "no such file or directory"],
  // A volume's subpath.
  ["mount", "cannot access path", "no such file or directory"],
  ["command", "exec: ", "executable file not found"],
  ["command", "exec: ", "no such file or directory"],
  ["command", "no command specified"],
];

export function missingKindOf(error: string): MissingKind | undefined {
  if (lacksImage(error)) return "image";
  const text = error.toLowerCase();
  return ERRORS.find(([, ...parts]) => parts.every((part) => text.includes(part)))?.[0];
}
