/** Access to containers' network namespaces. */
import type { Clock, Timer } from "../../../base/clock.ts";
import type { Conntrack } from "../../../kernel/conntrack/conntrack.ts";
import { openConntrack } from "../../../kernel/conntrack/conntrack-socket.ts";
import { CLOSE_AFTER_MS } from "../../../kernel/nft/libnftables.ts";
import type { Nft } from "../../../kernel/nft/nft.ts";
import { nftIn } from "../../../kernel/nft/open-nft.ts";
import { isNamespace, whenNamespace } from "../../../kernel/system/namespace-file.ts";
import { type Unanswered, unansweredIn } from "../unanswered/unanswered.ts";

export interface SandboxAccess {
  /** Whether the namespace exists. */
  isThere(path: string): boolean;
  /** Calls back once, when the namespace exists. */
  whenThere(path: string, onThere: () => void): Timer;
  nft(path: string): Nft;
  /** Must be closed. */
  conntrack(path: string): Promise<Conntrack>;
  /** Must be closed. Throws if the kernel does not support it. */
  unanswered(path: string): Pick<Unanswered, "askAgain" | "close">;
}

export function sandboxAccess(clock: Clock): SandboxAccess {
  return {
    isThere: isNamespace,
    whenThere: (path, onThere) => whenNamespace(clock, path, onThere),
    nft: nftIn,
    unanswered: unansweredIn,
    conntrack: async (path) => closedLater(await openConntrack(path), clock),
  };
}

/** Closing right after a transaction would block. */
function closedLater(conntrack: Conntrack, clock: Clock): Conntrack {
  return {
    forget: (forget) => conntrack.forget(forget),
    release: (addresses) => conntrack.release(addresses),
    reviewUDP: (scope, verdictOn) => conntrack.reviewUDP(scope, verdictOn),
    close: async () => {
      clock.timer("conntrack socket", CLOSE_AFTER_MS, () => void conntrack.close());
    },
  };
}
