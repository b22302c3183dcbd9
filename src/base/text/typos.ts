/** Finds the word that a user meant to type. */
import editDistance from "damerau-levenshtein";

/** The letters and digits of a word in lower case. Users vary the case and the separators. */
export function lettersOf(word: string): string {
  return word.toLowerCase().replaceAll(/[^\p{L}\p{N}]/gu, "");
}

/** Whether at most this many typos lead from one word to the other. Two exchanged letters count as one. */
export function isWithinTypos(typos: number, a: string, b: string): boolean {
  if (Math.abs(a.length - b.length) > typos) return false;
  // A typo brings one new letter at most. That test spares most words the distance, which is slow.
  return lacking(a, b) <= typos && lacking(b, a) <= typos && editDistance(a, b).steps <= typos;
}

/** The number of the word's letters that the other word does not have. */
function lacking(word: string, other: string): number {
  let count = 0;
  for (let at = 0; at < word.length; at += 1) if (!other.includes(word.charAt(at))) count += 1;
  return count;
}

/** The choice with the fewest typos, or else the only one that begins or ends with the word. */
export function closest(word: string, choices: readonly string[]): string | undefined {
  const typed = lettersOf(word);
  // Two typos turn a short word into any other.
  for (const typos of typed.length < 6 ? [0, 1] : [0, 1, 2]) {
    const near = choices.find((choice) => isWithinTypos(typos, typed, lettersOf(choice)));
    if (near !== undefined) return near;
  }
  const [only, ...more] = choices.filter(
    (choice) => lettersOf(choice).startsWith(typed) || lettersOf(choice).endsWith(typed),
  );
  return typed.length >= 3 && more.length === 0 ? only : undefined;
}

/**
 * As `closest`, for names of several parts such as `http.host`. A choice also fits if it has a part of the
 * name. Its last part counts more than the others.
 */
export function nearestName(name: string, choices: readonly string[]): string | undefined {
  const parts = name.split(/[^\p{L}\p{N}]+/u).map(lettersOf);
  const isTyped = (word: string) =>
    parts.some(
      (part) =>
        part.startsWith(word) ||
        // Many words end like a short one: `admin` and `min`.
        (word.length > 3 && part.endsWith(word)) ||
        isWithinTypos(word.length < 5 ? 0 : 1, part, word),
    );
  const ranked = choices.map((choice) => {
    const words = choice.split(/[.-]/);
    const shared = words.filter(isTyped).length + (isTyped(words.at(-1) ?? "") ? 0.5 : 0);
    return { choice, shared, typos: editDistance(lettersOf(name), lettersOf(choice)).steps };
  });
  const [best] = ranked
    .filter(({ shared }) => shared > 0)
    .toSorted((a, b) => b.shared - a.shared || a.typos - b.typos);
  return closest(name, choices) ?? best?.choice;
}

/**
 * As `closest`, for a word that does something. Another first letter or a second typo often gives another meaning: `lock`
 * and `unlock`, `restart` and `restore`.
 */
export function closestAction(word: string, choices: readonly string[]): string | undefined {
  const typed = lettersOf(word);
  const typos = typed.length < 3 ? 0 : 1;
  const isNear = (letters: string) =>
    letters.startsWith(typed) || (letters[0] === typed[0] && isWithinTypos(typos, typed, letters));
  return closest(
    word,
    choices.filter((choice) => isNear(lettersOf(choice))),
  );
}

/** The end of a message about a wrong word, as ". Did you mean 'doctor'?". Empty if no choice is close. */
export function suggestion(word: string, choices: readonly string[]): string {
  const meant = closest(word, choices);
  return meant === undefined ? "" : `. Did you mean '${meant}'?`;
}
