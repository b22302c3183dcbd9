/** Waits for the last log lines of a failed deploy. A node reports them after the failure, so the first answer may lack them. */
import type { WhyAnswer, WhyService } from "../../../daemon/api/weft/reports/why-answer.ts";

/** A node reads a log for at most 5 s. The failure of a program that prints nothing is reported after this time. */
const OUTPUT_MS_MAX = 6_000;
const PAUSE_MS = 500;

/** If a later question fails, or another deploy hides the failure, the first answer stays. */
export async function askWithOutput(
  ask: () => Promise<WhyAnswer>,
  clock: { monotonic(): number; sleep(ms: number): Promise<unknown> },
): Promise<WhyAnswer> {
  let answer = await ask();
  const endMs = clock.monotonic() + OUTPUT_MS_MAX;
  while (answer.Services.some(lacksOutput) && clock.monotonic() < endMs) {
    await clock.sleep(PAUSE_MS);
    const later = await ask().catch(() => undefined);
    if (later === undefined || later.Outdated || !hasSameFailures(later, answer)) break;
    answer = later;
  }
  return answer;
}

function lacksOutput({ Deploy, Causes }: WhyService): boolean {
  const hasEnded = Causes.some(({ Kind }) => Kind === "crash" || Kind === "rolled-back");
  return Deploy === "failed" && hasEnded && Causes.every(({ Output }) => Output === undefined);
}

function hasSameFailures(later: WhyAnswer, earlier: WhyAnswer): boolean {
  const failedIn = ({ Services }: WhyAnswer) =>
    Services.filter(({ Deploy }) => Deploy === "failed").map(({ ID }) => ID);
  return failedIn(earlier).every((id) => failedIn(later).includes(id));
}
