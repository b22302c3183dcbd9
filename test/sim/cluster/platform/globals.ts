/** The global sources of time and chance. Within a simulated process they follow the world. Elsewhere they are real. */
import { getEventListeners } from "node:events";
import { type Clock, systemClock, type Timer } from "../../../../src/base/clock.ts";
import { runningProcess, type SimProcess } from "../world/process.ts";
import { connect } from "./net.ts";

/** A turn of the event loop takes this long, so a busy process lets time pass. */
const TURN_MS = 0.02;

type Callback = (...args: unknown[]) => void;

/** The result of `setTimeout` and its relatives. */
class Handle {
  timer: Timer | undefined;
  ref = (): this => this;
  unref = (): this => this;
  [Symbol.dispose] = (): void => this.timer?.cancel();
}

function handleOf(timer: Timer): Handle {
  return Object.assign(new Handle(), { timer });
}

function repeat(process: SimProcess, callback: () => void, intervalMs: number): Handle {
  const tick = () => {
    handle.timer = process.timer(intervalMs, tick);
    callback();
  };
  const handle = handleOf(process.timer(intervalMs, tick));
  return handle;
}

/** Makes a method call `simulated` while a simulated process runs. */
function divert<Args extends unknown[]>(
  owner: object,
  name: string,
  simulated: (process: SimProcess, ...args: Args) => unknown,
): void {
  const real = Reflect.get(owner, name) as (...args: Args) => unknown;
  const diverted = new Proxy(real, {
    apply(_, self, args: Args) {
      const process = runningProcess();
      return process === undefined ? real.apply(self, args) : simulated(process, ...args);
    },
  });
  Reflect.set(owner, name, diverted);
}

function removeListeners(signal: AbortSignal): void {
  for (const listener of getEventListeners(signal, "abort"))
    signal.removeEventListener("abort", listener as Callback);
}

export function installGlobals(): void {
  divert(globalThis, "setTimeout", (process, run: Callback, ms: number, ...args: unknown[]) =>
    handleOf(process.timer(ms, () => run(...args))),
  );
  divert(globalThis, "setImmediate", (process, run: Callback, ...args: unknown[]) =>
    handleOf(process.post(TURN_MS, () => run(...args))),
  );
  divert(globalThis, "setInterval", repeat);
  for (const name of ["clearTimeout", "clearImmediate", "clearInterval"])
    divert(globalThis, name, (_, handle?: Handle) => handle?.timer?.cancel());
  divert(AbortSignal, "timeout", (process, delayMs: number) => {
    const late = new AbortController();
    process.timer(delayMs, () => late.abort(new DOMException("timed out", "TimeoutError")));
    return late.signal;
  });
  // Node.js keeps a combined signal while it has a listener, and the listener would keep its whole world in memory.
  const combine = AbortSignal.any.bind(AbortSignal);
  divert(AbortSignal, "any", ({ world }, signals: AbortSignal[]) =>
    world.resources.adopt(combine(signals), removeListeners),
  );
  // Timers that fire together are state of that module, which all processes would share.
  divert(systemClock, "timer", ({ clock }, ...timer: Parameters<Clock["timer"]>) =>
    clock.timer(...timer),
  );
  divert(performance, "now", ({ clock }) => clock.monotonic());
  divert(Math, "random", ({ random }) => random.next());
  divert(Date, "now", ({ clock }) => clock.now());
  globalThis.Date = new Proxy(Date, {
    construct: (real, args, target) =>
      Reflect.construct(real, args.length === 0 ? [real.now()] : args, target),
  });
  // The real `node:http` runs on simulated sockets. This is the one place where it opens a socket itself.
  const { Agent } = process.getBuiltinModule("node:http");
  divert(Agent.prototype, "createConnection", (_, options: Parameters<typeof connect>[0]) =>
    connect(options),
  );
}
