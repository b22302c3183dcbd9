import type { Row } from "./rows.ts";
import type { Stopwatch } from "./stopwatch.ts";

/** One cluster's turn. */
export interface Turn {
  readonly watch: Stopwatch;
  readonly rounds: number;
  readonly isSelected: (title: string) => boolean;
  /** Types the row's command for this cluster. It keeps the sample if the row is selected. */
  readonly type: (row: Row) => Promise<void>;
}

export async function repeat({ rounds, isSelected, type }: Turn, row: Row): Promise<void> {
  for (let round = 0; round < rounds && isSelected(row.title); round++) await type(row);
}
