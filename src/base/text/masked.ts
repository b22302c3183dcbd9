/** Hides secrets in a text. Pure. */

export const MASK = "***";

/** Masks each `runLength` consecutive characters that also occur in a secret, and the whole of a shorter secret. */
export function masked(text: string, secrets: readonly string[], runLength: number): string {
  const isSecret = new Uint8Array(text.length);
  for (const secret of secrets.map((value) => value.trim())) {
    const length = Math.min(runLength, secret.length);
    if (length > 0)
      for (const at of commonRuns(text, secret, length)) isSecret.fill(1, at, at + length);
  }
  const shown = (unit: string, at: number) => {
    if (isSecret[at] === 0) return unit;
    return isSecret[at - 1] === 1 ? "" : MASK;
  };
  return text.split("").map(shown).join("");
}

/** The offsets in the text of `length` characters that the secret has too. */
function commonRuns(text: string, secret: string, length: number): readonly number[] {
  const runAt = (whole: string, at: number) => whole.slice(at, at + length);
  const starts = Array.from({ length: Math.max(0, text.length - length + 1) }, (_, at) => at);
  const unseen = new Set(starts.map((at) => runAt(text, at)));
  // A secret may have 500 kB. Three characters rule out most of its runs without a copy.
  const sampleAt = (whole: string, at: number) =>
    (whole.charCodeAt(at) << 14) ^
    (whole.charCodeAt(at + (length >> 1)) << 7) ^
    whole.charCodeAt(at + length - 1);
  const samples = new Set(starts.map((at) => sampleAt(text, at)));
  for (let at = 0; at + length <= secret.length; at++) {
    if (samples.has(sampleAt(secret, at))) unseen.delete(runAt(secret, at));
  }
  return starts.filter((at) => !unseen.has(runAt(text, at)));
}
