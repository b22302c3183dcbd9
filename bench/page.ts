/** Puts the tables of a run into the documentation, each between the markers of its part. */
import { InvalidParameterError } from "../src/base/errors.ts";
import { type Report, renderOrigin, renderParts } from "./report.ts";

/** The pages by their file names, with the tables of the measured parts replaced. Everything else stays as it is. */
export function fillPages(
  pages: ReadonlyMap<string, string>,
  report: Report,
): ReadonlyMap<string, string> {
  const filled = new Map(pages);
  for (const [part, table] of renderParts(report, true)) {
    const [begin, end] = [`<!-- bench ${part} -->`, `<!-- end ${part} -->`];
    const found = [...filled].find(
      ([, page]) => page.includes(begin) && page.indexOf(end) > page.indexOf(begin),
    );
    if (found === undefined) {
      throw new InvalidParameterError(`no page has the lines "${begin}" and "${end}"`);
    }
    const [file, page] = found;
    const before = page.slice(0, page.indexOf(begin) + begin.length);
    const block = `\`\`\`text\n${renderOrigin(report, part)}\n${table}\n\`\`\``;
    filled.set(file, `${before}\n${block}\n${page.slice(page.indexOf(end))}`);
  }
  return filled;
}
