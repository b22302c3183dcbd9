/** The shape and colour of a tone. */
import type { Tone } from "./looks.ts";

/** Without a label, the text beside the mark must say the same. */
export function ToneMark({ tone, label }: { readonly tone: Tone; readonly label?: string }) {
  if (label === undefined) return <i class={`mark ${tone}`} aria-hidden="true" />;
  return <i class={`mark ${tone}`} role="img" aria-label={label} />;
}
