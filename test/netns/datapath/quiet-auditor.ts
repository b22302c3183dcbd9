/**
 * An auditor without regular audits, which a test can bring to rest. A repair after that is caused by the damage's own
 * event, or by a poll.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type Clock, systemClock } from "../../../src/base/clock.ts";
import type { Logger } from "../../../src/base/logger.ts";
import { type Audited, Auditor } from "../../../src/node/datapath/audit/auditor.ts";

/** The auditor's timers that lead to an audit. */
const DUE = ["datapath settled", "datapath drift", "monitor listens", "monitor"];
/** The auditor is at rest if nothing was due for this long. Longer than events count as Weft's own. */
const REST_MS = 200;
const LOOK_MS = 20;

/** What an auditor is doing. */
interface Activity {
  /** A function for each pending timer of `DUE`, which fires it early. */
  readonly due: Set<() => void>;
  running: number;
}

export class QuietAuditor extends Auditor {
  readonly #activity: Activity;

  constructor(datapath: Audited, log: Logger) {
    const activity: Activity = { due: new Set(), running: 0 };
    super({ datapath: watched(datapath, activity), clock: watchedClock(activity), log });
    this.#activity = activity;
  }

  /** Resolves when no audit runs or is due. */
  async rest(): Promise<void> {
    const activity = this.#activity;
    let since = performance.now();
    while (performance.now() - since < REST_MS) {
      const isBusy = activity.due.size > 0 || activity.running > 0;
      if (isBusy) since = performance.now();
      for (const fire of activity.due) fire();
      await sleep(LOOK_MS);
    }
  }
}

function watched(datapath: Audited, activity: Activity): Audited {
  return {
    async audit() {
      activity.running += 1;
      return await datapath.audit().finally(() => (activity.running -= 1));
    },
    haveSettingsDrifted: () => datapath.haveSettingsDrifted(),
    noteLinkEvent: () => datapath.noteLinkEvent(),
    get uplink() {
      return datapath.uplink;
    },
    get changedAt() {
      return datapath.changedAt;
    },
  };
}

function watchedClock(activity: Activity): Clock {
  const { due } = activity;
  return {
    ...systemClock,
    timer(name, delayMs, callback, precision) {
      if (name === "datapath audit") return { cancel() {} };
      const cancel = () => {
        due.delete(fire);
        timer.cancel();
      };
      const fire = () => {
        cancel();
        callback();
      };
      const timer = systemClock.timer(name, delayMs, fire, precision);
      if (DUE.includes(name)) due.add(fire);
      return { cancel };
    },
  };
}
