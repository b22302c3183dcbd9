/** Compares the host's settings with the wanted ones. The kernel reports no changes of some, so their files are polled. */
import { PolledFiles } from "../../../kernel/system/polled-files.ts";
import { SYSCTL_ROOT } from "../../../kernel/system/sysctl.ts";
import { TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";

/** The kernel reports changes of these settings. */
const REPORTED = /\/(rp_filter|ip_forward|forwarding)$/;
const OF_TASK_LINK = `/conf/${TASK_LINK_PREFIX}`;
/** Settings of tasks' links in one poll. With more tasks they take turns, so that a poll's cost does not grow. */
const TURN_MAX = 4;

/** A file and its wanted content. */
type Setting = readonly [file: string, value: string];

interface Settings {
  readonly wanted: object;
  /** The settings without reports. */
  readonly ofHost: readonly Setting[];
  readonly ofTasks: readonly Setting[];
}

export class PolledSettings {
  readonly #root: string;
  readonly #files = new PolledFiles();
  #settings: Settings | undefined;
  /** The index of the next setting to read in `ofTasks`. */
  #turn = 0;

  constructor(root = SYSCTL_ROOT) {
    this.#root = root;
  }

  /** Whether a setting that is due in this poll differs. `wanted`: values by path, as in a `NetworkState`. */
  poll(wanted: ReadonlyMap<string, string>): boolean {
    const { ofHost, ofTasks } = this.#settingsOf(wanted);
    const first = this.#turn < ofTasks.length ? this.#turn : 0;
    this.#turn = first + TURN_MAX;
    return this.#anyDiffers(ofHost) || this.#anyDiffers(ofTasks.slice(first, this.#turn));
  }

  close(): void {
    this.#files.close();
  }

  #anyDiffers(settings: readonly Setting[]): boolean {
    return settings.some((setting) => this.#files.differs(...setting));
  }

  #settingsOf(wanted: ReadonlyMap<string, string>): Settings {
    if (wanted === this.#settings?.wanted) return this.#settings;
    const all = Array.from(wanted, ([path, value]): Setting => [`${this.#root}/${path}`, value]);
    const unreported = all.filter(([file]) => !REPORTED.test(file));
    this.#files.keep(new Map(unreported));
    const ofHost = unreported.filter(([file]) => !file.includes(OF_TASK_LINK));
    const ofTasks = unreported.filter(([file]) => file.includes(OF_TASK_LINK));
    this.#settings = { wanted, ofHost, ofTasks };
    return this.#settings;
  }
}
