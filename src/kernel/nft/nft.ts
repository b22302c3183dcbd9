/** The interface to nftables: transactions and listings. Implemented with libnftables or with the `nft` program. */
import { SystemError } from "../../base/errors.ts";
import { refusalsOf } from "./refusals.ts";

export interface Nft {
  /** For logs and reports, as "libnftables 1.0.6" or "nft 1.0.6 (spawned)". */
  readonly version: string;
  /** Runs one transaction. The kernel accepts all of it or nothing. */
  run(transaction: string): Promise<void>;
  /** The JSON output of a `list` command. Undefined if the object does not exist. */
  list(what: string): Promise<unknown>;
  /** All tables of a family as `list` prints them, without the elements of their sets. Absent if that is not cheap. */
  outline?(family: string): Promise<unknown>;
  /** Changes with each transaction of any program. Undefined if the kernel does not tell it, absent if it is not cheap. */
  generation?(): number | undefined;
  close(): Promise<void>;
}

/** Longer commands are cut in error messages. They may contain thousands of elements. */
const COMMAND_LENGTH_MAX = 300;

const TOO_LONG = "Message too long";
const ENLARGE_BUFFER = ". Raise net.core.wmem_default; for a container, on its host";

/** nft refused a transaction and changed nothing. */
export class NftError extends SystemError {
  readonly transaction: string;
  readonly stderr: string;
  constructor(transaction: string, stderr: string) {
    const [refusal] = refusalsOf(transaction, stderr);
    super(
      refusal === undefined
        ? `nft refused: ${firstLine(stderr)}${stderr.includes(TOO_LONG) ? ENLARGE_BUFFER : ""}`
        : `nft refused "${refusal.command.slice(0, COMMAND_LENGTH_MAX)}": ${refusal.reason}`,
    );
    this.transaction = transaction;
    this.stderr = stderr;
  }
}

/** Whether a transaction exceeded the buffer of nftables' socket. */
export function isTooLong(error: unknown): boolean {
  return error instanceof NftError && error.stderr.includes(TOO_LONG);
}

/** Whether a listing failed because the object does not exist. */
export function isAbsent(stderr: string): boolean {
  return stderr.includes("No such file or directory");
}

function firstLine(stderr: string): string {
  return stderr.trim().split("\n")[0] ?? "";
}
