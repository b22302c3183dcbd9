/** Compares `weft why` with the checks: it has to call a service healthy if and only if they pass. */
import type { WhyAnswer } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import type { Host } from "../../../src/lab/host.ts";
import { get } from "../../support/get.ts";
import type { Fault } from "./fault.ts";

/** The answer that the command prints. Its start would cost more than all checks. */
export async function askWhy({ weftSocket }: Host): Promise<WhyAnswer> {
  return (await get(weftSocket, "/weft/why")) as WhyAnswer;
}

/** The names of the services that are starting or being updated. */
export function underWay({ Services }: WhyAnswer): readonly string[] {
  const busy = Services.filter(
    ({ Condition }) => Condition === "starting" || Condition === "updating",
  );
  // The scheduled job starts each minute. runs.ts notices when it hangs.
  return busy.map(({ Name }) => Name).filter((name) => name !== "data_report");
}

/**
 * `failing` are the services whose checks fail. Only the services of stacks have checks.
 * A task keeps its warning after its host has lacked memory, although its clients are served again.
 */
export function disagreements(
  why: WhyAnswer,
  failing: ReadonlySet<string>,
  hasLackedMemory: boolean,
): readonly Fault[] {
  const busy = underWay(why);
  return why.Services.filter(({ Name }) => Name.includes("_")).flatMap(
    ({ Name, Condition, Summary, Causes }) => {
      const seen = [`${Condition}: ${Summary}`, ...Causes.map(({ Problem }) => Problem)].join("; ");
      if (busy.includes(Name)) return [{ expected: `${Name} settles`, seen }];
      const present = Causes.filter(
        ({ Kind, Severity }) =>
          !(hasLackedMemory && Kind === "out-of-memory" && Severity === "warning"),
      );
      if (present.length > 0 === failing.has(Name)) return [];
      return [
        { expected: `weft why calls ${Name} ${failing.has(Name) ? "unhealthy" : "healthy"}`, seen },
      ];
    },
  );
}
