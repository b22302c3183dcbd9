/** Compares a release with the one that it has replaced. Pure. */
import { present } from "../../base/data/defined.ts";
import { isUndone, type Release } from "../store/records/releases.ts";
import { changedSettings } from "./changed-settings.ts";

/** The changes of one release. They have no value of a spec, because those can be passwords. */
export interface ReleaseChanges {
  /** The release that it is compared with. Absent for a stack's first one. */
  readonly Since?: number;
  /** The services, sorted by name. `drop`: only the earlier release has the service. */
  readonly Services: readonly {
    readonly Name: string;
    readonly Action: "create" | "change" | "keep" | "drop";
    readonly Fields?: readonly string[];
  }[];
}

/** The release's changes. Undefined if the release that it has replaced is no longer kept. */
export function changesOf(release: Release, kept: readonly Release[]): ReleaseChanges | undefined {
  let earlier: Release | undefined = release;
  do {
    const number: number = earlier.number - 1;
    earlier = kept.find((each) => each.number === number);
    if (earlier === undefined && number > 0) return undefined;
  } while (earlier !== undefined && isUndone(earlier));
  const before = new Map(earlier?.specs.map((spec) => [spec.name, spec]));
  const written = release.specs.map((spec) => {
    const old = before.get(spec.name);
    const Fields = old === undefined ? [] : changedSettings(old, spec);
    const Action = old === undefined ? "create" : Fields.length > 0 ? "change" : "keep";
    return { Name: spec.name, Action, ...present({ Fields }) } as const;
  });
  const dropped = [...before.keys()]
    .filter((name) => written.every(({ Name }) => Name !== name))
    .map((Name) => ({ Name, Action: "drop" }) as const);
  return {
    ...(earlier && { Since: earlier.number }),
    Services: [...written, ...dropped].sort((a, b) => a.Name.localeCompare(b.Name)),
  };
}
