/** Configs and secrets. A stack reads their content only from files. */

import { join } from "node:path";
import type { Json } from "../../base/data/decode.ts";
import { command } from "../../base/text/shell-command.ts";
import { ownName } from "./project.ts";
import { compact, type Section } from "./section.ts";

export const PAYLOAD_KINDS = ["config", "secret"] as const;
type PayloadKind = (typeof PAYLOAD_KINDS)[number];

/** The directory for configs and secrets that have `content` or `environment`. */
export interface ContentDirectory {
  readonly path: string;
  /** The values of the variables that `environment` names. */
  readonly variables: Json;
}

export interface Payload {
  readonly definition: Json;
  /** Has to be written before the deployment. */
  readonly file?: readonly [path: string, content: string];
}

export function payloadOf(
  project: string,
  [kind, key]: readonly [PayloadKind, string],
  payload: Section,
  directory: ContentDirectory | undefined,
): Payload {
  const name = ownName(project, key, payload);
  if (payload.flag("external") === true) return { definition: compact({ name, external: true }) };
  const common = compact({ name, ...payload.copy("labels", "template_driver") });
  if (payload.has("file") || payload.has("driver")) {
    return { definition: { ...common, ...payload.copy("file", "driver", "driver_opts") } };
  }
  const variable = payload.text("environment");
  const content = payload.text("content") ?? (variable && directory?.variables[variable]);
  if (directory !== undefined && typeof content === "string" && content !== "") {
    const path = join(directory.path, `${project}.${kind}.${key}`);
    return { definition: { ...common, file: path }, file: [path, content] };
  }
  const external = name ?? `${project}_${key}`;
  const problem =
    directory === undefined
      ? "A stack reads only files. Pass --content-dir"
      : `A ${kind} cannot be empty. Set ${variable ?? "its content"}`;
  payload.leaveOut(`${problem}, or run ${command("docker", kind, "create", external, "-")} first`);
  return { definition: { name: external, external: true } };
}

/** A service's `configs` or `secrets`. */
export function referencesOf(service: Section, kind: PayloadKind): readonly Json[] {
  return service.list(`${kind}s`).map((reference) => {
    // Newer versions of Compose write the mode as octal text.
    const octal = reference.read("mode", (mode) => typeof mode === "string");
    const mode = octal === undefined ? reference.number("mode") : Number.parseInt(octal, 8);
    return compact({ ...reference.copy("source", "target", "uid", "gid"), mode });
  });
}
