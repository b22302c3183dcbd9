/** The interface to nftables: transactions and listings. */
import { SystemError } from "../../base/errors.ts";
import { refusalsOf } from "./refusals.ts";

/** The rules of one network namespace. */
export interface Nft {
  /** Runs one transaction. The kernel accepts all of it or nothing. */
  run(transaction: string): Promise<void>;
  /** The JSON output of a `list` command. Undefined if the object does not exist. */
  list(what: string): Promise<unknown>;
}

/** The rules of this process' network namespace. */
export interface HostNft extends Nft {
  /** For logs, as "1.0.6". */
  readonly version: string;
  /** All tables of a family as `list` prints them, without the elements of their sets. */
  outline(family: string): Promise<unknown>;
  /** The kernel's number of the last transaction of any program. */
  generation(): number;
  /**
   * Whether a table of the family inet has its rules, but no packet passes them. The JSON of older versions does not show
   * that flag reliably.
   */
  isDormant(table: string): boolean;
  close(): void;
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
