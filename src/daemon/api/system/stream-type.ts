/** The media types of a stream of JSON values. Pure. */

const SEQUENCE = "application/json-seq";
const TYPES = ["application/json", "application/jsonl", "application/x-ndjson", SEQUENCE];

/** The type that the header `Accept` prefers. A wildcard gets that of older Engines. */
export function streamTypeOf(accept = ""): string {
  const named = accept
    .toLowerCase()
    .split(",")
    .map((range) => ({
      type: range.split(";", 1)[0]?.trim() ?? "",
      weight: Number(/;\s*q=([\d.]+)/.exec(range)?.[1] ?? 1),
    }));
  const known = named.filter(({ type, weight }) => TYPES.includes(type) && weight > 0);
  return known.sort((a, b) => b.weight - a.weight)[0]?.type ?? "application/json";
}

/** All types have a value in each line. A sequence begins each with a record separator (RFC 7464). */
export function framed(type: string, lines: string): string {
  return type === SEQUENCE ? lines.replaceAll(/[^\n]+/g, "\u001e$&") : lines;
}
