/** The panel of the chosen service or node, and its list of facts. */
import type { ComponentChildren } from "preact";
import { Breakable } from "./breakable.tsx";
import type { Tone } from "./looks.ts";
import { NOTHING_CHOSEN } from "./route.ts";
import { ToneMark } from "./tone-mark.tsx";

export interface PanelProps {
  readonly kind: "Service" | "Node" | "Missing";
  readonly name: string;
  readonly tone: Tone;
  readonly word: string;
  /** A button beside "Close". */
  readonly action: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Panel({ kind, name, tone, word, action, children }: PanelProps) {
  return (
    <aside aria-label={`${kind} ${name}`} class="card">
      <header>
        <h2>
          <Breakable text={name} />
        </h2>
        <span class={`pill ${tone}`}>
          <ToneMark tone={tone} /> {word}
        </span>
        {action}
        <a class="button" href={NOTHING_CHOSEN}>
          Close
        </a>
      </header>
      {/* A click gives it the focus, so that the arrow keys scroll it. */}
      <div class="content" tabIndex={-1}>
        {children}
      </div>
    </aside>
  );
}

/** A list of named facts, without the empty ones. A fact may have several lines. */
export function FactList({
  facts,
}: {
  readonly facts: Readonly<Record<string, string | undefined>>;
}) {
  return (
    <dl>
      {Object.entries(facts)
        .filter(([, text]) => Boolean(text))
        .map(([name, text]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{text}</dd>
          </div>
        ))}
    </dl>
  );
}
