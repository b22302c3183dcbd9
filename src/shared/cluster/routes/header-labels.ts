/** The exceptions that headers need from the labels' rules for empty values and quotes. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { LABELS, type RouteLabel, routeLabelAt } from "../labels/label-table.ts";
import { headerNameProblem } from "../labels/route-option-values.ts";
import type { Labels } from "../objects.ts";

/** Without its quotes, a value of these headers is invalid. */
const QUOTED_HEADER = /^(?:clear-site-data|etag|if-match|if-none-match)$/i;

export interface HeaderLabel extends RouteLabel {
  /** The value in a form that needs no exception. Undefined if the label has no effect. */
  readonly text: string | undefined;
}

/** The header labels of one route. The main route has no name. */
export function headerLabelsOf(labels: Labels, name = ""): readonly HeaderLabel[] {
  return byRoute(labels).get(name) ?? [];
}

const byRoute = onceForEach((labels: Labels) => {
  const all = Object.keys(labels)
    .toSorted()
    .flatMap((key) => routeLabelAt(key) ?? [])
    .filter(({ label }) => label.perHeader)
    .map((one): HeaderLabel => ({ ...one, text: explicitText(labels, one) }));
  return Map.groupBy(all, ({ route }) => route);
});

function explicitText(labels: Labels, one: RouteLabel): string | undefined {
  const { label, key, header } = one;
  // An unset variable must neither let a client's own header through, nor remove a task's header that protects clients.
  if (label.readingOf(labels, key)?.isSet !== true)
    return label === LABELS.httpRequestHeader && isRemovable(one) ? "-" : undefined;
  const typed = labels[key] ?? "";
  return QUOTED_HEADER.test(header) && /^"(?!-")[^"']*"$/.test(typed.trim())
    ? `'${typed.trim()}'`
    : typed;
}

function isRemovable({ header }: RouteLabel): boolean {
  return headerNameProblem(header) === undefined && header.toLowerCase() !== "host";
}

export function emptyHeaderWarnings(
  labels: Labels,
  routes: readonly { readonly name?: string }[],
): readonly string[] {
  return routes
    .flatMap(({ name }) => headerLabelsOf(labels, name))
    .filter(({ text }) => text === undefined)
    .map((one) => {
      const fix = isRemovable(one)
        ? `to remove the header, write ${one.key}=-`
        : "remove the label";
      return `label ${one.key} is empty and has no effect: ${fix}`;
    });
}
