/** The ways in which real programs read a path. Unlike the proxy, this tries each combination. */

type Step = (path: string) => string;

const decode: Step = (path) =>
  path.replaceAll(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(Number.parseInt(hex, 16)));

/** RFC 3986 §5.2.4 */
const resolveDots: Step = (path) => {
  const kept: string[] = [];
  for (const segment of path.split("/").slice(1)) {
    if (segment === "..") kept.pop();
    else if (segment !== ".") kept.push(segment);
  }
  return `/${kept.join("/")}`;
};

const STEPS: readonly Step[] = [
  resolveDots,
  (path) => path.replaceAll(/\/+/g, "/"),
  (path) => path.replaceAll("\\", "/"),
  (path) => path.replaceAll(/;[^/]*/g, ""),
  (path) => path.replaceAll(/ *\/ *| +$/g, (text) => text.trim()),
  (path) => path.toLowerCase(),
  (path) => path.split(/[?#\0]/)[0] ?? "",
];

/** The results of all sequences of steps that decode twice at most. */
export function readingsOf(path: string): ReadonlySet<string> {
  const readings = new Set([path, URL.parse(path, "http://any")?.pathname ?? path]);
  for (let decodings = 0; ; decodings++) {
    // The loop also visits the readings that it adds.
    for (const reading of readings) for (const step of STEPS) readings.add(step(reading));
    if (decodings === 2) return readings;
    for (const reading of Array.from(readings, decode)) readings.add(reading);
  }
}
