/** The lines about a project's files and paths. Pure. */
import { shortList } from "../../base/text/short-list.ts";
import { COUNTED_MAX } from "./own-paths.ts";
import type { OwnPath } from "./project-files.ts";
import type { ReadFiles } from "./read-files.ts";
import type { Finding } from "./section.ts";

export function filesLine({ files, envFiles }: Pick<ReadFiles, "files" | "envFiles">): string {
  const names = files.map((file) => (file === "-" ? "standard input" : file));
  return `Files: ${[...names, ...envFiles].join(", ")}`;
}

/** Says what a path becomes, as "the volume shop_data-3fa2c1, new; it gets 2 tracked files". */
export function choiceText({ sent, isSecret, untracked, volume }: OwnPath, isNew = false): string {
  if (volume === undefined) {
    const named = untracked[0] === "." ? "it" : shortList(untracked);
    return [
      `${count(sent, "file")} of the release, read-only${isSecret ? ", as a secret" : ""}`,
      ...(untracked.length > 0 ? [`Git does not track ${named}`] : []),
    ].join("; ");
  }
  const { name, others } = volume;
  const state = sent + untracked.length > 0 ? ", new" : ", new and empty";
  const listed = (paths: readonly string[], fate: string) =>
    paths.length > 0
      ? [`${count(paths.length, "untracked file")} ${fate}: ${shortList(paths)}`]
      : [];
  return [
    `the volume ${name}${isNew ? state : ""}`,
    ...(sent > 0 ? [`it gets ${count(sent, "tracked file")}`] : []),
    ...listed(untracked, "copied once"),
    ...listed(others, "not sent"),
  ].join("; ");
}

/** The start of the message about a writable directory that has other files. */
export function othersText(name: string, others: readonly string[]): string {
  return `${name} has ${count(others.length, "file")} that Git does not track: ${shortList(others)}`;
}

/** The finding about a path. `weft compose convert` cannot know whether the volume exists. */
export function pathFinding(path: OwnPath): Finding {
  const { name, volume } = path;
  const text = `It becomes ${choiceText(path)}`;
  return { kind: volume?.others.length ? "unconverted" : "note", path: name, text };
}

function count(number: number, thing: string): string {
  return `${number}${number >= COUNTED_MAX ? " or more" : ""} ${thing}${number === 1 ? "" : "s"}`;
}
