/** Separates a program's error from the stack trace that its runtime prints with it. Pure. */

/** The parts of traces. Each pattern matches whole lines. */
const TRACES = [
  // Node.js, Java and .NET
  /^[ \t]+at \S.*\n/gm,
  /^[ \t]*(?:\.\.\. \d+ (?:more|common frames|lines matching)|--- End of .*stack trace).*\n/gm,
  /^Node\.js v\d.*\n/gm,
  // Python
  /^Traceback \(most recent call last\):\n(?: {2}.*\n)*/gm,
  /^(?:During handling of the above exception|The above exception was the direct cause).*\n/gm,
  // Go
  /^\n?(?:goroutine \d+ .*\]|runtime stack):\n/gm,
  /^\S.*\n\t\S+:\d+(?: \+0x.*| fp=.*)?\n/gm,
  // Ruby
  /^[ \t]*(?:from )?(?:\S+|<.*>):\d+:in [`'][^'\n]*'\n/gm,
  // PHP
  /^(?:Stack trace:|#\d+ (?:\{main\}|\[internal function\]|\S+\(\d+\):).*| {2}thrown in .*)\n/gm,
  // Rust
  /^[Ss]tack backtrace:\n(?: +\d+: .*\n)*/gm,
  /^note: .*RUST_BACKTRACE.*\n/gm,
];

/** Node.js prints an error's properties in braces, after its last frame or after an error without frames. */
const PROPERTIES = /^( +at .*|\[\w*Error\b.*\]) \{\n((?: .*\n)*)\}\n/gm;
/** A property that is an error itself, such as the cause. */
const INNER_ERROR = /^ +(?:\S+: )?\[?(?:\w*Error(?: \[\w+\])?|error): (?!undefined|null)/;

/** The first line of an error, as the runtimes print it. */
const ERRORS = [
  /^(?:Caused by: |Unhandled exception\. )?[\w.$]*(?:Error|Exception)(?: \[\w+\])?(?::|$)/,
  /^(?:Exception in thread |panic: |fatal error: |error: |(?:PHP )?(?:Fatal|Parse) error: )/,
  /:\d+:in [`'].*': /,
];
/** Rust prints the message in the next line. */
const PANIC = /^thread .* panicked at .*:$/;

/** The lines without those of stack traces. */
export function withoutTraces(lines: readonly string[]): readonly string[] {
  const text = lines
    .map((line) => `${line}\n`)
    .join("")
    .replaceAll(PROPERTIES, (_, first: string, properties: string) => {
      const errors = properties.split("\n").filter((line) => INNER_ERROR.test(line));
      return `${[first, ...errors].join("\n")}\n`;
    });
  return TRACES.reduce((rest, trace) => rest.replaceAll(trace, ""), text)
    .split("\n")
    .slice(0, -1);
}

/** Whether the line has the message of an uncaught error. */
export function isErrorMessage(line: string, lineBefore = ""): boolean {
  return ERRORS.some((error) => error.test(line)) || PANIC.test(lineBefore);
}

/** Ruby begins an error with its place. The path of a gem can fill a whole line of a report. */
export function withShortPlace(line: string): string {
  return line.replace(/^\/\S+\/(?=[^/\s]+:\d+:in [`'])/, "");
}
