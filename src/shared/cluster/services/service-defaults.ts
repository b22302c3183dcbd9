/** Docker's values for the times that a service's spec leaves out. */

export const DEFAULT_STOP_GRACE_MS = 10_000;
export const DEFAULT_RESTART_DELAY_MS = 5_000;
/** The time for which an update watches each new task. */
export const DEFAULT_MONITOR_MS = 5_000;
