/**
 * Runs the work for at most `countMax` items at a time. No further item starts after a failure. Rejects with the first
 * failure, after all started work has ended.
 */
export async function sideBySide<Item>(
  items: Iterable<Item>,
  countMax: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const waiting = [...items];
  const failures: unknown[] = [];
  const worker = async () => {
    try {
      while (failures.length === 0 && waiting.length > 0) await work(waiting.shift() as Item);
    } catch (error) {
      failures.push(error);
    }
  };
  await Promise.all(Array.from({ length: countMax }, worker));
  if (failures.length > 0) throw failures[0];
}
