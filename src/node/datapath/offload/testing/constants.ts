/** Values that the daemon shares with the eBPF programs. The compiler gets them as macros, so each stands once. */

import { RESET_MS } from "../../../../kernel/conntrack/closed-connections.ts";
import { TCP_TIMEOUTS_S } from "../../desired/rules/balance.ts";

export const DEFINITIONS: readonly string[] = [
  `-DESTABLISHED_MS=${TCP_TIMEOUTS_S.established * 1_000}`,
  `-DRESET_BY_TASK_MS=${TCP_TIMEOUTS_S.close * 1_000}`,
  `-DRESET_BY_CLIENT_MS=${RESET_MS}`,
];
