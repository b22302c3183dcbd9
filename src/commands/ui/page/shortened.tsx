/** Shows the first items of a long list, with a button for the others. */
import type { ComponentChild } from "preact";
import { useState } from "preact/hooks";

export function useShortened<T>(
  all: readonly T[],
  count: number,
  plural: string,
): readonly [shown: readonly T[], button: ComponentChild] {
  const [isWhole, setWhole] = useState(false);
  if (all.length <= count) return [all, null];
  return [
    isWhole ? all : all.slice(0, count),
    <button key="more" type="button" class="more" onClick={() => setWhole(!isWhole)}>
      {isWhole ? `Fewer ${plural}` : `All ${all.length} ${plural}`}
    </button>,
  ];
}
