/** The page of `weft ui`: the map of nodes, the list of services, and the one that was chosen. */
import "uplot/dist/uPlot.min.css";
import "./page.css";
import { render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type ClusterStream, useClusterStream } from "./cluster-stream.ts";
import { NodeMap } from "./node-map.tsx";
import { ServiceDetail } from "./service-detail.tsx";
import { hasProblem, type ListChoice, SHOWN, SORTS } from "./service-list.ts";
import { ServiceTable } from "./service-table.tsx";

function Page() {
  const stream = useClusterStream();
  const [choice, setChoice] = useState<ListChoice>({ text: "", shown: "all", sort: "name" });
  const [chosen, choose] = useChosenService();
  const search = useKeys(() => choose(undefined));
  const { state } = stream;
  const service = chosen === undefined ? undefined : state?.services[chosen];
  return (
    <>
      <header class="top">
        <h1>Weft</h1>
        <Summary {...stream} />
        <search>
          <input
            ref={search}
            type="search"
            placeholder="Search ( / )"
            aria-label="Search services and nodes"
            value={choice.text}
            onInput={({ currentTarget }) => setChoice({ ...choice, text: currentTarget.value })}
          />
          <Select
            label="Show"
            words={SHOWN}
            value={choice.shown}
            onChange={(shown) => setChoice({ ...choice, shown })}
          />
          <Select
            label="Sort by"
            words={SORTS}
            value={choice.sort}
            onChange={(sort) => setChoice({ ...choice, sort })}
          />
        </search>
      </header>
      {state !== undefined && (
        <main
          class={service === undefined ? "" : "split"}
          data-outdated={stream.problem !== undefined}
        >
          <div>
            <NodeMap state={state} chosen={chosen} text={choice.text} onChoose={choose} />
            <ServiceTable state={state} choice={choice} chosen={chosen} onChoose={choose} />
          </div>
          {service !== undefined && (
            <ServiceDetail
              key={service.ID}
              service={service}
              state={state}
              onClose={() => choose(undefined)}
            />
          )}
        </main>
      )}
    </>
  );
}

function Summary({ state, problem }: ClusterStream) {
  if (state === undefined) return <p role="status">{problem ?? "Connecting…"}</p>;
  const nodes = Object.values(state.nodes);
  const services = Object.values(state.services);
  const ready = nodes.filter(({ State }) => State === "ready").length;
  const troubled = services.filter(hasProblem).length;
  return (
    <p role="status" class={problem === undefined ? "" : "alarm"}>
      {problem !== undefined && `${problem} Last seen: `}
      {ready} of {nodes.length} nodes ready, {services.length} services
      {troubled > 0 && `, ${troubled} with missing tasks`}
    </p>
  );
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
      {label}{" "}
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

/** The chosen service is in the address, so that a reload and the back button keep it. */
function useChosenService() {
  const read = () => location.hash.slice(1) || undefined;
  const [chosen, setChosen] = useState(read);
  useEffect(() => {
    const follow = () => setChosen(read());
    addEventListener("hashchange", follow);
    return () => removeEventListener("hashchange", follow);
  }, []);
  const choose = (serviceID: string | undefined) => {
    location.hash = serviceID ?? "";
  };
  return [chosen, choose] as const;
}

/** "/" goes to the search, Escape closes the chosen service. */
function useKeys(onEscape: () => void) {
  const search = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.key === "Escape") onEscape();
      if (event.key !== "/" || event.target === search.current) return;
      search.current?.focus();
      event.preventDefault();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
  return search;
}

render(<Page />, document.body);
