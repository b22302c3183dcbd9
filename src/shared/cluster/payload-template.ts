/** Secrets and configs that are templates (`docker config create --template-driver golang`), filled in for each task on its node. */
import { isUtf8 } from "node:buffer";
import { InvalidParameterError } from "../../base/errors.ts";
import { formatValue } from "./go-template/format.ts";
import type { Functions } from "./go-template/functions.ts";
import { TemplateError } from "./go-template/values.ts";
import type { Task } from "./objects.ts";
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

/** The text for one task; throws the reason for which the task is rejected. */
export function expandPayload(data: Uint8Array, reader: Reader): Uint8Array {
  const { task, node } = reader;
  const context = templateData("*template.PayloadContext", task, node);
  const functions: Functions = {
    env: { takes: ["string"], run: (name) => variableOf(task, node, formatValue(name)) },
    secret: { takes: ["string"], run: (target) => fileOf(reader, "secret", formatValue(target)) },
    config: { takes: ["string"], run: (target) => fileOf(reader, "config", formatValue(target)) },
  };
  try {
    return Buffer.from(fillIn(Buffer.from(data).toString("utf8"), context, { functions }));
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new InvalidParameterError(error.message, { cause: error });
  }
}

function fileOf({ read }: Reader, kind: "secret" | "config", target: string): string {
  const text = read(kind, target);
  if (text === undefined) throw new TemplateError(`${kind} target ${target} not found`);
  return text;
}

/** As the container has it; "" for a variable that the container does not have. */
function variableOf(task: Task, node: TemplateNode, name: string): string {
  const { env = [] } = expandTemplates(task, node);
  return env.find((line) => line.startsWith(`${name}=`))?.slice(name.length + 1) ?? "";
}
