const printed = new Set<string>();

/** Prints a warning on standard error, unless this command has printed the same one. */
export function warnOnce(warning: string | readonly string[] | undefined): void {
  if (typeof warning !== "string" || printed.has(warning)) return;
  printed.add(warning);
  process.stderr.write(`weft: warning: ${warning}\n`);
}
