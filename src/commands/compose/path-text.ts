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

/** As "the volume shop_data-3fa2c1, new and empty; 2 tracked files lie over it, read-only". */
export function choiceText({ sent, isSecret, volume }: OwnPath, isNew = false): string {
  const how = `read-only${isSecret ? ", as a secret" : ""}`;
  if (volume === undefined) return `${count(sent, "file")} of the release, ${how}`;
  const { name, others } = volume;
  return [
    `the volume ${name}${isNew ? ", new and empty" : ""}`,
    ...(sent > 0 ? [`${count(sent, "tracked file")} over it, ${how}`] : []),
    ...(others.length > 0 ? [`${count(others.length, "other file")} not sent`] : []),
  ].join("; ");
}

/** The start of the message about a writable directory that has other files. */
export function othersText(name: string, others: readonly string[]): string {
  return `${name} has ${count(others.length, "file")} that Git does not track: ${shortList(others)}`;
}

/** `weft compose convert` cannot know whether the volume exists. */
export function pathFinding(path: OwnPath): Finding {
  const { name, volume } = path;
  const text = `It becomes ${choiceText(path)}`;
  return { kind: volume?.others.length ? "unconverted" : "note", path: name, text };
}

function count(number: number, thing: string): string {
  return `${number}${number >= COUNTED_MAX ? " or more" : ""} ${thing}${number === 1 ? "" : "s"}`;
}
