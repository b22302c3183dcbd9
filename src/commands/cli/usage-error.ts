/** A mistake in how the command was called. The user sees it with a hint to the help text; the exit status is 2. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}
