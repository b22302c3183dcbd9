/**
 * The address holds the view, so that a reload and the back button keep it. Its query has the list's search, filter, order
 * and folded stacks. Its fragment has the chosen service or node and the open log, so a link to these keeps the query.
 */
import { useEffect, useState } from "preact/hooks";
import { choiceOf, type ListChoice, queryOf } from "./list-choice.ts";

export interface Route {
  readonly choice: ListChoice;
  readonly chosenID: string | undefined;
  /** The task whose log is open, or `ALL_TASKS`. */
  readonly taskID: string | undefined;
}

export const ALL_TASKS = "all";

export function linkTo(chosenID: string, taskID?: string): string {
  return taskID === undefined ? `#${chosenID}` : `#${chosenID}/${taskID}`;
}

/** The address of the page without a choice. A bare "#" would scroll to the top. */
export const NOTHING_CHOSEN = "#/";

/** The state of a history entry whose log was opened from the entry before it. */
const OPENED_LOG = "opened log";

export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    // Browsers send this event for each change of the fragment too.
    const follow = () => setRoute(currentRoute());
    const markLog = () => currentRoute().taskID && history.replaceState(OPENED_LOG, "");
    addEventListener("popstate", follow);
    addEventListener("hashchange", markLog);
    // The address can have changed between the first drawing and this effect.
    follow();
    return () => {
      removeEventListener("popstate", follow);
      removeEventListener("hashchange", markLog);
    };
  }, []);
  return route;
}

export function currentRoute(): Route {
  const [chosenID, taskID] = location.hash.slice(1).split("/");
  return {
    choice: choiceOf(location.search),
    chosenID: chosenID || undefined,
    taskID: taskID || undefined,
  };
}

/** Changes the list. With "pushState", the back button undoes that. */
export function choose(
  change: Partial<ListChoice>,
  entry: "pushState" | "replaceState",
  fragment = location.hash,
): void {
  const query = queryOf({ ...currentRoute().choice, ...change });
  history[entry](null, "", `${location.pathname}${query}${fragment}`);
  dispatchEvent(new PopStateEvent("popstate"));
}

/** A closed log leaves no step for the back button. */
export function closeLog(serviceID: string): void {
  if (history.state === OPENED_LOG) history.back();
  else location.replace(linkTo(serviceID));
}
