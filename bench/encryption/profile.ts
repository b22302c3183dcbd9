/** Reads the ciphers' functions from a report of perf. Pure. */

export interface CipherFunction {
  readonly name: string;
  /** Its share of all instructions. */
  readonly percent: number;
}

const CIPHER = /chacha|poly1305|aes|gcm|ghash/;
const LINE = /^ *(\d+) *,\[.\] (\S+)/gm;
/** The emulator waits for the host's files while programs start. */
const IDLE = /safe_halt/;

/** The largest comes first. `report` has a line for each function, with its number of samples. */
export function ciphersIn(report: string): readonly CipherFunction[] {
  const functions = [...report.matchAll(LINE)]
    .map(([, samples, name = ""]) => ({ name, samples: Number(samples) }))
    .filter(({ name }) => !IDLE.test(name));
  const all = functions.reduce((sum, { samples }) => sum + samples, 0);
  return functions
    .filter(({ name }) => CIPHER.test(name))
    .map(({ name, samples }) => ({ name, percent: (100 * samples) / all }))
    .toSorted((a, b) => b.percent - a.percent);
}
