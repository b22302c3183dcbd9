/** Adds the log lines of `weft why` to the overview, which lacks them because workers may read it. */
import type { WhyAnswer } from "../../daemon/api/weft/reports/why-answer.ts";
import { plainLogLine } from "./task-log.ts";
import type { UIService } from "./ui-state.ts";

export async function withOutputs(
  services: readonly UIService[],
  ask: (path: string) => Promise<unknown>,
): Promise<readonly UIService[]> {
  if (services.every(({ Causes }) => Causes.length === 0)) return services;
  // A worker's daemon refuses the request.
  const why = (await ask("/weft/why").catch(() => undefined)) as WhyAnswer | undefined;
  const explained = new Map(why?.Services.map(({ ID, Causes }) => [ID, Causes]));
  return services.map((service) => ({
    ...service,
    Causes: service.Causes.map((cause) => {
      const { Output } =
        explained.get(service.ID)?.find(({ Problem }) => Problem === cause.Problem) ?? {};
      return Output
        ? { ...cause, Output: { Of: Output.Of, Lines: Output.Lines.map(plainLogLine) } }
        : cause;
    }),
  }));
}
