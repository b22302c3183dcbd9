/** Reads the files and commands of a page of the manual, and compares output with the page's. Pure. */
import assert from "node:assert/strict";

/** A code block with `title="NAME"`. */
export interface FileStep {
  readonly kind: "file";
  readonly heading: string;
  readonly name: string;
  readonly text: string;
}

/** A line with a prompt in a `console` block. */
export interface CommandStep {
  readonly kind: "command";
  readonly heading: string;
  /** `n1#` is the host n1, and `$` is the laptop, the client c1. */
  readonly machine: string;
  readonly text: string;
  readonly output: string;
}

export type Step = FileStep | CommandStep;

export function stepsOf(page: string): Step[] {
  const steps: Step[] = [];
  let heading = "";
  for (const [, title, info = "", text = ""] of page.matchAll(/^#+ (.*)|^```(.*)\n([^]*?)^```/gm)) {
    heading = title ?? heading;
    const name = /title="(.+)"/.exec(info)?.[1];
    if (name !== undefined) steps.push({ kind: "file", heading, name, text });
    else if (info === "console") steps.push(...commandsOf(text, heading));
  }
  return steps;
}

/** The anchor that GitHub and GitLab generate for a heading. */
export function anchorOf(heading: string): string {
  return heading
    .replace(/\[([^\]]*)\]\([^)]*\)/g, "$1")
    .toLowerCase()
    .replace(/[^\p{L}\p{N}_ -]/gu, "")
    .replaceAll(" ", "-");
}

/** A chapter begins at the page's title or at a heading of the second level. The keys are the anchors. */
export function chaptersOf(page: string): ReadonlyMap<string, string> {
  const starts = [...page.matchAll(/^##? (.*)|^```[^]*?^```/gm)].flatMap(({ 1: heading, index }) =>
    heading === undefined ? [] : [{ heading, index }],
  );
  return new Map(
    starts.map(({ heading, index }, at) => [
      anchorOf(heading),
      page.slice(index, starts[at + 1]?.index),
    ]),
  );
}

function commandsOf(block: string, heading: string): CommandStep[] {
  return block.split(/^(?=(?:\w+#|\$) )/m).map((part) => {
    const [, machine = "c1", text = "", output = ""] =
      /^(?:(\w+)#|\$) +((?:.*\\\n)*.*)\n([^]*)/.exec(part) ?? assert.fail(`no prompt: ${part}`);
    return { kind: "command", heading, machine, text, output: output.trim() };
  });
}

/** `…` stands for any text in a line, and a line of it for any lines. The amount of white space does not matter. */
export function isAsShown(printed: string, shown: string): boolean {
  const patterns = linesOf(shown).map((line) => {
    if (line === "…\n") return "(?:.*\n)*";
    return line
      .replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")
      .replaceAll(" …", "(?: .*)?")
      .replaceAll("…", ".*");
  });
  return new RegExp(`^${patterns.join("")}$`).test(linesOf(printed).join(""));
}

function linesOf(text: string): string[] {
  return text
    .split("\n")
    .map((line) => `${line.trim().replace(/\s+/g, " ")}\n`)
    .filter((line) => line !== "\n");
}
