/** Keeps the product from running on the real machine, where it would use a real node's sockets and data. */

let isInstalled = false;

/** install.ts calls this when it loads a file of the product. */
export function noteInstalled(): void {
  isInstalled = true;
}

export function requireInstalled(): void {
  if (isInstalled) return;
  throw new Error(
    "the product was loaded without the simulated platform. Run cases with " +
      "'node --test --test-name-pattern=NAME test/sim/slow/units.test.ts'",
  );
}
