/** Finds the label that a key in another spelling stands for. Every key of an object passes here. Pure. */
import { isWithinTypos, lettersOf } from "../../../base/text/typos.ts";
import type { Label } from "./label.ts";
import { CONTAINER_PREFIX, LABELS, labelsOn, routeLabelAt } from "./label-table.ts";

const BRAND = "weft";
/** Longer keys are not compared. */
export const KEY_LENGTH_MAX = 100;
/** A shorter name is one typo away from users' own words: `weft.hold` from `weft-old`. */
const DISTINCT_LENGTH = 11;
/** The same for the last part of a container's label: `pid` and `id`. */
const DISTINCT_OPTION_LENGTH = 7;
/** Two typos turn such a part into a word with another meaning: `port` into `cors`, `min` into `mem`. */
const SHORT_LAST_PART = /\.[a-z]{1,4}$/;

interface Spelling {
  readonly label: Label;
  readonly letters: string;
}

const spellingOf = (label: Label): Spelling => ({ label, letters: lettersOf(label.name) });
const OF_SERVICES = labelsOn("service").map(spellingOf);
const OF_CONTAINERS = labelsOn("container").map(spellingOf);

/** The service label that a key stands for. Undefined for a user's own label. */
export function meantLabel(key: string): string | undefined {
  const routed = [key, key.trim().toLowerCase()].find(routeLabelAt);
  if (routed !== undefined) return routed;
  const [word = "", port = ""] = typedOf(key).split(/(\d+)/);
  const near = OF_SERVICES.filter(
    (spelling) => isSpellingOf(spelling, word) && !isBelow(spelling.label, key),
  );
  const within = (typos: number) => near.find(({ letters }) => isWithinTypos(typos, word, letters));
  const found = (within(0) ?? within(1) ?? near[0])?.label;
  return found?.perPort && Number(port) > 0 ? `${found.name}.${Number(port)}` : found?.name;
}

/** The container label that a key stands for. Undefined for any other key. */
export function meantContainerLabel(key: string): string | undefined {
  const typed = typedOf(key);
  return OF_CONTAINERS.find(({ label, letters }) => {
    const option = label.name.slice(CONTAINER_PREFIX.length);
    const typos = option.length < DISTINCT_OPTION_LENGTH ? 0 : 1;
    return key === `${BRAND}.${option}` || isWithinTypos(typos, typed, letters);
  })?.label.name;
}

function typedOf(key: string): string {
  return key.length > KEY_LENGTH_MAX ? "" : lettersOf(key).replace(/^(?:com|io|org)(?=weft)/, "");
}

function isSpellingOf({ label, letters }: Spelling, word: string): boolean {
  if (letters.length < DISTINCT_LENGTH) {
    return isWithinTypos(1, word, letters) && sorted(word) === sorted(letters);
  }
  // A longer word than `weft.schedule` stands for one of the labels below it.
  const isExtended = word.startsWith(letters) && label !== LABELS.schedule;
  const typos = SHORT_LAST_PART.test(label.name) ? 1 : 2;
  if (word.startsWith(BRAND)) return isExtended || isWithinTypos(typos, word, letters);
  // Two typos would include other programs' labels, such as `web.publish.address`.
  return isWithinTypos(1, word, letters);
}

/** `weft.volumes.backup` asks for something else than `weft.volumes`. */
function isBelow({ name, perPort }: Label, key: string): boolean {
  return !perPort && key.startsWith(name) && /^\.[a-z]/.test(key.slice(name.length));
}

function sorted(word: string): string {
  return word.split("").toSorted().join("");
}
