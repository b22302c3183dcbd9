/**
 * Masks this node's secrets in the agent's texts: in each line of its log, and in each task's error, which managers and the
 * agent's files get. An error of a plugin or of the Engine may quote anything.
 */
import type { LogFields, Logger, LogLevel } from "../../base/logger.ts";
import { masked } from "../../base/text/masked.ts";
import type { TaskStatus } from "../../shared/cluster/objects.ts";
import type { Payloads } from "../../shared/protocol/assignment.ts";

export class SecretMask {
  #secrets: Payloads["secrets"] = new Map();

  setPayloads({ secrets }: Payloads): void {
    this.#secrets = secrets;
  }

  status(status: TaskStatus): TaskStatus {
    return status.err === undefined ? status : { ...status, err: this.text(status.err) };
  }

  logger(log: Logger): Logger {
    const at =
      (level: LogLevel) =>
      (message: string, fields: LogFields = {}) => {
        const values = Object.entries(fields).map(([key, value]) => [key, this.#field(value)]);
        log[level](message, Object.fromEntries(values));
      };
    const child = (name: string) => this.logger(log.child(name));
    return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error"), child };
  }

  /** Names and IDs contain no space, and are not masked: a service may have the name of its database's user. */
  #field(value: unknown): unknown {
    if (typeof value === "string") return value.includes(" ") ? this.text(value) : value;
    if (!(value instanceof Error)) return value;
    const message = this.text(value.message);
    return message === value.message ? value : new Error(message);
  }

  text(text: string): string {
    const secrets = Array.from(this.#secrets.values(), (data) => Buffer.from(data).toString());
    return masked(text, secrets);
  }
}
