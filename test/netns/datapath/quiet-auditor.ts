/**
 * An auditor without regular audits, which a test can bring to rest. A repair after that is caused by the damage's own
 * event, or by a poll.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Clock, systemClock } from "../../../src/base/clock.ts";
import type { Logger } from "../../../src/base/logger.ts";
import { type Audited, Auditor } from "../../../src/node/datapath/audit/auditor.ts";

/** The auditor's timers that may lead to an audit. */
const DUE = ["datapath events", "datapath drift"];
/** The auditor is at rest if nothing was due at this many polls in a row. A process that waits for a core makes none. */
const REST_POLLS = 10;
const POLL_MS = 20;

/** What an auditor is doing. */
interface Activity {
  /** A function for each pending timer of `DUE`, which fires it early. */
  readonly due: Set<() => void>;
  running: number;
  audits: number;
  /** The time of the auditor's clock while it stands still. */
  stoppedAt?: number | undefined;
  /** How long that clock has stood still before. */
  behindMs: number;
}

export class QuietAuditor extends Auditor {
  readonly #activity: Activity;

  constructor(datapath: Audited, log: Logger) {
    const activity: Activity = { due: new Set(), running: 0, audits: 0, behindMs: 0 };
    super({ datapath: watched(datapath, activity), clock: watchedClock(activity), log });
    this.#activity = activity;
  }

  /** Until the next `rest`, delayed events do not become due. So a slow test acts like a fast keeper. */
  stopClock(): void {
    this.#activity.stoppedAt = systemClock.monotonic() - this.#activity.behindMs;
  }

  /** Resolves when no audit runs or is due, with the number of audits so far. */
  async rest(): Promise<number> {
    const activity = this.#activity;
    // A jump of the clock would end the wait for the last event of a transaction.
    if (activity.stoppedAt !== undefined)
      activity.behindMs = systemClock.monotonic() - activity.stoppedAt;
    activity.stoppedAt = undefined;
    for (let quiet = 0; quiet < REST_POLLS;) {
      for (const fire of [...activity.due]) fire();
      const audits = activity.audits;
      await sleep(POLL_MS);
      const isBusy = activity.due.size > 0 || activity.running > 0 || activity.audits > audits;
      quiet = isBusy ? 0 : quiet + 1;
    }
    return activity.audits;
  }
}

function watched(datapath: Audited, activity: Activity): Audited {
  const counted = <T>(work: Promise<T>) => {
    activity.running += 1;
    return work.finally(() => (activity.running -= 1));
  };
  return {
    audit() {
      activity.audits += 1;
      return counted(datapath.audit());
    },
    isContradictedBy: (events) => counted(datapath.isContradictedBy(events)),
    haveSettingsDrifted: () => datapath.haveSettingsDrifted(),
    noteLinkEvent: () => datapath.noteLinkEvent(),
  };
}

function watchedClock(activity: Activity): Clock {
  const { due } = activity;
  return {
    ...systemClock,
    monotonic: () => activity.stoppedAt ?? systemClock.monotonic() - activity.behindMs,
    timer(name, delayMs, callback) {
      if (name === "datapath audit") return { cancel() {} };
      const cancel = () => {
        due.delete(fire);
        timer.cancel();
      };
      const fire = () => {
        cancel();
        callback();
      };
      const timer = systemClock.timer(name, delayMs, fire);
      if (DUE.includes(name)) due.add(fire);
      return { cancel };
    },
  };
}
