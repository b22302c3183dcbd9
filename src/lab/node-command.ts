/** The command that starts Node.js for the programs of the lab and of tests. */

/** Flags of test/run.ts. A program with the same flags finds the code that other programs have compiled. */
const INHERITED = /^--max-semi-space-size=/;

export const NODE: readonly string[] = [
  process.execPath,
  "--disable-warning=ExperimentalWarning",
  ...process.execArgv.filter((flag) => INHERITED.test(flag)),
];
