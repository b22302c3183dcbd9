/** The health of the whole cluster, and the search, filter and order of the list. */
import { useEffect } from "preact/hooks";
import type { UIState } from "../ui-state.ts";
import { countText, snapshotText } from "./format.ts";
import { type ListChoice, SHOWN, SORTS } from "./list-choice.ts";
import type { Health } from "./problems.ts";
import { choose } from "./route.ts";
import { ToneMark } from "./tone-mark.tsx";

export interface TopBarProps {
  readonly state: UIState | undefined;
  readonly health: Health;
  readonly choice: ListChoice;
}

export function TopBar({ state, health, choice }: TopBarProps) {
  useEffect(() => showInTab(health), [health.text, health.tone]);
  const narrow: typeof choose = (...how) => {
    choose(...how);
    scrollTo(0, 0);
  };
  // A search is one step for the back button, and so is its removal.
  const search = (text: string) =>
    narrow({ text }, text === "" || choice.text === "" ? "pushState" : "replaceState");
  return (
    <header class="top">
      <h1>Weft</h1>
      <p role="status" class={`pill ${health.tone}`}>
        <ToneMark tone={health.tone} /> {health.text}
      </p>
      {state !== undefined && <small>{summaryOf(state)}</small>}
      <search>
        <input
          type="search"
          placeholder="Search ( / )"
          aria-label="Search services and nodes"
          value={choice.text}
          onInput={({ currentTarget }) => search(currentTarget.value)}
        />
        <Select
          label="Show"
          words={SHOWN}
          value={choice.shown}
          onChange={(shown) => narrow({ shown }, "pushState")}
        />
        <Select
          label="Sort by"
          words={SORTS}
          value={choice.sort}
          onChange={(sort) => narrow({ sort }, "pushState")}
        />
      </search>
    </header>
  );
}

/** Shows the health in the tab's title and icon, for a page in the background. */
function showInTab({ text }: Health): void {
  document.title = `${text} · Weft`;
  const { color } = getComputedStyle(document.querySelector(".top .pill") ?? document.body);
  const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8"><circle cx="4" cy="4" r="3" fill="${color}"/></svg>`;
  const address = `data:image/svg+xml,${encodeURIComponent(icon)}`;
  document.querySelector("link[rel=icon]")?.setAttribute("href", address);
}

function summaryOf(state: UIState): string {
  const nodes = Object.values(state.nodes);
  const ready = nodes.filter(({ State }) => State === "ready").length;
  const services = countText(Object.keys(state.services).length, "service");
  const { snapshots } = state.upkeep;
  const age = snapshots === undefined ? "" : `, ${snapshotText(snapshots, state.at)}`;
  return `${ready} of ${countText(nodes.length, "node")} ready, ${services}${age}`;
}

interface SelectProps<Word extends string> {
  readonly label: string;
  readonly words: readonly Word[];
  readonly value: Word;
  readonly onChange: (word: Word) => void;
}

function Select<Word extends string>({ label, words, value, onChange }: SelectProps<Word>) {
  return (
    <label>
      <small>{label}</small>
      <select
        value={value}
        onChange={({ currentTarget }) => {
          const word = words[currentTarget.selectedIndex];
          if (word !== undefined) onChange(word);
        }}
      >
        {words.map((word) => (
          <option key={word}>{word}</option>
        ))}
      </select>
    </label>
  );
}
