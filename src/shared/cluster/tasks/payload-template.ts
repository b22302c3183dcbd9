/** Secrets and configs that are templates (`docker config create --template-driver golang`), filled in for each task on its node. */
import { isUtf8 } from "node:buffer";
import { InvalidParameterError } from "../../../base/errors.ts";
import { formatValue } from "../go-template/format.ts";
import type { Functions } from "../go-template/functions.ts";
import { quoting, TemplateError } from "../go-template/values.ts";
import type { Task } from "../objects.ts";
import { expandTemplates, fillIn, type TemplateNode, templateData } from "./template.ts";

/** The text of a secret or config that the task reads under this file name; undefined when it reads none. */
export type ReadPayload = (kind: "secret" | "config", target: string) => string | undefined;

/** Throws the reason for which no task could ever read the template. Its tasks report all other faults. */
export function checkPayloadTemplate(data: Uint8Array): void {
  if (!isUtf8(data)) throw new InvalidParameterError("a template is text in UTF-8");
}

interface Reader {
  readonly task: Task;
  readonly node: TemplateNode;
  readonly read: ReadPayload;
}

export interface PayloadTemplate {
  readonly kind: "secret" | "config";
  readonly name: string;
  readonly data: Uint8Array;
}

/** The text for one task; throws the reason for which the task is rejected. That reason has no part of a secret. */
export function expandPayload({ kind, name, data }: PayloadTemplate, reader: Reader): Uint8Array {
  const { task, node } = reader;
  let hasReadSecret = false;
  const secretOf = (target: string) => {
    const text = fileOf(reader, "secret", target);
    hasReadSecret = true;
    return text;
  };
  const context = templateData("*template.PayloadContext", task, node);
  const functions: Functions = {
    env: { takes: ["string"], run: (key) => variableOf(task, node, formatValue(key)) },
    secret: { takes: ["string"], run: (target) => secretOf(formatValue(target)) },
    config: { takes: ["string"], run: (target) => fileOf(reader, "config", formatValue(target)) },
  };
  try {
    return Buffer.from(fillIn(Buffer.from(data).toString("utf8"), context, { functions }));
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    const reason = hasReadSecret ? error.withoutValues : error.message;
    // The errors quote the template, which is here the secret itself.
    const shown = kind === "secret" ? placeOnly(reason) : reason;
    throw new InvalidParameterError(`failed to expand templated ${kind} ${name}: ${shown}`);
  }
}

/** Keeps the line and the column. */
export function placeOnly(message: string): string {
  const place = /^template: expansion(?::\d+){1,2}/.exec(message)?.[0] ?? "template: expansion";
  return `${place}: the reason is hidden, because it may quote a secret`;
}

function fileOf({ read }: Reader, kind: "secret" | "config", target: string): string {
  const text = read(kind, target);
  if (text === undefined) throw quoting`target ${target} not found`.after(`${kind} `);
  return text;
}

/** As the container has it; "" for a variable that the container does not have. */
function variableOf(task: Task, node: TemplateNode, name: string): string {
  const { env = [] } = expandTemplates(task, node);
  return env.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
}
