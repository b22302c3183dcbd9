/**
 * Access to containers' network namespaces. Short nftables transactions run in process while the library is free.
 * Others run in a process with `nsenter`.
 */
import { setImmediate } from "node:timers/promises";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Conntrack } from "../../../kernel/conntrack/conntrack.ts";
import { openConntrackIn } from "../../../kernel/conntrack/open-conntrack.ts";
import { CLOSE_AFTER_MS, EnteredNft } from "../../../kernel/nft/entered-nft.ts";
import {
  hasRoomForContext,
  isLibnftablesBusy,
  libnftables,
} from "../../../kernel/nft/libnftables.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { spawnedNft } from "../../../kernel/nft/open-nft.ts";
import { isNamespace, whenNamespace } from "../../../kernel/system/namespace-file.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import type { RunTool } from "../../../kernel/system/run.ts";
import { type Unanswered, unansweredIn } from "../unanswered/unanswered.ts";

export interface SandboxAccess {
  /** Whether the namespace exists. */
  isThere(path: string): boolean;
  /** Calls back once, when the namespace exists. */
  whenThere(path: string, onThere: () => void): Timer;
  /** Must be closed. `isLarge`: listing the rules takes long, so it must run in a process. */
  nft(path: string, isLarge: boolean): Nft;
  /** Must be closed. */
  conntrack(path: string): Promise<Conntrack>;
  /** Must be closed. Throws if the kernel does not support it. */
  unanswered(path: string): Pick<Unanswered, "askAgain" | "close">;
}

/** A longer transaction would block the event loop for more than some milliseconds. */
const IN_PROCESS_MAX = 32_768;

export function sandboxAccess(run: RunTool, clock: Clock): SandboxAccess {
  return {
    isThere: isNamespace,
    whenThere: (path, onThere) => whenNamespace(clock, path, onThere),
    nft: (path, isLarge) => {
      const spawned = spawnedNft(runIn(run, path));
      const entered = enteredNft(path, clock);
      return entered === undefined ? spawned : eitherNft(entered, spawned, isLarge);
    },
    unanswered: unansweredIn,
    conntrack: async (path) => closedLater(await openConntrackIn(path, runIn(run, path)), clock),
  };
}

/** Runs tools in the network namespace of this file. */
export function runIn(run: RunTool, path: string): RunTool {
  return (tool, args, stdin) => run("nsenter", [`--net=${path}`, "--", tool, ...args], stdin);
}

/** Closing right after a transaction would block. */
function closedLater(conntrack: Conntrack, clock: Clock): Conntrack {
  return {
    forget: (forget) => conntrack.forget(forget),
    release: (addresses) => conntrack.release(addresses),
    flows: (addresses, max) => conntrack.flows(addresses, max),
    close: async () => {
      clock.timer("conntrack socket", CLOSE_AFTER_MS, () => void conntrack.close());
    },
  };
}

/** Undefined if the library cannot be loaded, or is too old for a second context. */
function enteredNft(path: string, clock: Clock): Nft | undefined {
  try {
    const library = libnftables();
    if (!library.hasSeparateContexts) return undefined;
    const within = inNetworkNamespace;
    const isBusy = isLibnftablesBusy;
    return new EnteredNft({ library, within, clock, isBusy }, path);
  } catch {
    // The reason was logged for the host's own namespace.
    return undefined;
  }
}

/** Runs one command per turn of the event loop, so that thousands of containers do not block it. */
function eitherNft(entered: Nft, spawned: Nft, isLarge: boolean): Nft {
  const free = async (isShort: boolean) => {
    await setImmediate();
    return isShort && !isLibnftablesBusy() && hasRoomForContext() ? entered : spawned;
  };
  return {
    version: entered.version,
    run: async (transaction) =>
      await (await free(transaction.length <= IN_PROCESS_MAX)).run(transaction),
    list: async (what) => await (await free(!isLarge)).list(what),
    close: async () => await entered.close(),
  };
}
