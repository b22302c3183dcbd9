/** The page's keys. They work everywhere but in a log. A list of choices and the panel keep the keys that they need. */
import { useEffect, useRef } from "preact/hooks";
import type { UIState } from "../ui-state.ts";
import { newestTaskWithLog, tasksOfService } from "./looks.ts";
import { currentRoute, linkTo, NOTHING_CHOSEN } from "./route.ts";
import { neighbourOf } from "./service-list.ts";

interface KeyTargets {
  readonly state: UIState | undefined;
  /** The services in the list, from top to bottom. */
  readonly listedIDs: readonly string[];
}

export function useKeys(targets: KeyTargets): void {
  const latest = useRef(targets);
  latest.current = targets;
  useEffect(() => {
    const onKey = (event: KeyboardEvent) => {
      if (event.ctrlKey || event.metaKey || event.altKey) return;
      if (isForTarget(event)) return;
      if (handled(event, latest.current)) event.preventDefault();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  }, []);
}

/** Whether the focused element uses the key: the arrows scroll the panel, and arrows and letters change a filter. */
function isForTarget({ key, target }: KeyboardEvent): boolean {
  if (target instanceof HTMLSelectElement) return key !== "/" && key !== "Escape";
  return key.startsWith("Arrow") && target instanceof Element && target.closest("aside") !== null;
}

function handled({ key }: KeyboardEvent, { state, listedIDs }: KeyTargets): boolean {
  if (document.querySelector("dialog[open]") !== null) return false;
  const { chosenID } = currentRoute();
  const search = document.querySelector("input");
  const isTyping = document.activeElement === search;
  if (key === "ArrowDown" || key === "ArrowUp" || (key === "Enter" && isTyping)) {
    const next = neighbourOf(
      listedIDs,
      isTyping ? undefined : chosenID,
      key === "ArrowUp" ? -1 : 1,
    );
    if (next === undefined) return false;
    document.querySelector<HTMLElement>(`.services a[href="${linkTo(next)}"]`)?.focus();
    // A walk through the list is one step for the back button.
    if (chosenID === undefined || isTyping) location.assign(linkTo(next));
    else location.replace(linkTo(next));
  } else if (key === "Escape" && chosenID !== undefined) {
    location.assign(NOTHING_CHOSEN);
  } else if (key === "/" && !isTyping) {
    search?.select();
  } else if (key === "l" && !isTyping && chosenID !== undefined && state?.showsLogs === true) {
    const task = newestTaskWithLog(tasksOfService(chosenID, state));
    if (task !== undefined) location.assign(linkTo(chosenID, task.ID));
  } else return false;
  return true;
}
