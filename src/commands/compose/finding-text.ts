/** The list that `weft compose convert` prints on standard error. Pure. */
import type { Finding } from "./section.ts";

const HEADINGS = [
  ["note", "Notes"],
  ["unconverted", "Not converted"],
] as const;

/** Keys with the same text stand together. Unconverted keys come last, next to the prompt. */
export function formatFindings(findings: readonly Finding[]): string {
  return HEADINGS.map(([kind, heading]) => {
    const wanted = findings.filter(
      (finding) => (finding.kind === "unconverted") === (kind === "unconverted"),
    );
    const entries = [...Map.groupBy(wanted, ({ text }) => text)].map(([text, same]) => {
      const paths = new Set(same.map(({ path }) => `  ${path}\n`));
      return `${[...paths].join("")}    ${text}.\n`;
    });
    return entries.length === 0 ? "" : `${heading}:\n${entries.join("")}`;
  }).join("");
}
