/** Lets one process use an object of another, as the daemon uses the Engine and the keeper over their sockets. */
import { UnavailableError } from "../../../../src/base/errors.ts";
import { currentProcess, ProcessEndedError, type SimProcess } from "../world/process.ts";

/** The time of a request, and of its answer. */
const SOCKET_MS = 0.1;

type Method = (...args: unknown[]) => unknown;

/** Each method runs in the process that `owner` returns. It continues there if the caller ends. */
export function remote<T extends object>(
  object: T,
  owner: () => SimProcess,
  client = new RemoteClient(),
): T {
  return new Proxy(object, {
    get(_, name) {
      const method = Reflect.get(object, name) as Method | undefined;
      if (typeof method !== "function") return undefined;
      const isStream = method.constructor.name === "AsyncGeneratorFunction";
      return (...args: unknown[]) =>
        (isStream ? stream : request)(client, owner(), (own) => method.apply(object, own), args);
    },
  });
}

/** The caller's connections to the owner. */
export class RemoteClient {
  readonly #waiting = new Set<(error: Error) => void>();
  #closed: UnavailableError | undefined;

  async call<T>(owner: SimProcess, work: () => T): Promise<Awaited<T>> {
    if (this.#closed !== undefined) throw this.#closed;
    const { promise, resolve, reject } = Promise.withResolvers<T>();
    this.#waiting.add(reject);
    owner.call(work, SOCKET_MS).then(resolve, reject);
    try {
      return await promise;
    } catch (error) {
      throw error instanceof ProcessEndedError ? new UnavailableError(error.message) : error;
    } finally {
      this.#waiting.delete(reject);
    }
  }

  /** Present and later calls fail. The owner finishes what it has begun. */
  close(): void {
    this.#closed = new UnavailableError("the client is closed");
    for (const reject of this.#waiting) reject(this.#closed);
  }
}

async function request(
  client: RemoteClient,
  owner: SimProcess,
  method: (args: unknown[]) => unknown,
  args: unknown[],
) {
  using signals = new Signals(owner);
  const own = args.map((arg) => signals.replaceIn(arg));
  return await client.call(owner, () => method(own));
}

async function* stream(
  client: RemoteClient,
  owner: SimProcess,
  method: (args: unknown[]) => unknown,
  args: unknown[],
) {
  using signals = new Signals(owner);
  const items = method(args.map((arg) => signals.replaceIn(arg))) as AsyncIterator<unknown>;
  for (;;) {
    const next = await client.call(owner, () => items.next());
    if (next.done === true) return;
    yield next.value;
  }
}

/** A signal's listeners run in the process that aborts it. So the owner gets a signal of its own. */
class Signals extends DisposableStack {
  readonly #owner: SimProcess;

  constructor(owner: SimProcess) {
    super();
    this.#owner = owner;
  }

  replaceIn(arg: unknown): unknown {
    if (arg instanceof AbortSignal) return this.#follow(arg);
    const { signal } = (arg ?? {}) as { readonly signal?: AbortSignal };
    return signal === undefined ? arg : { ...(arg as object), signal: this.#follow(signal) };
  }

  #follow(signal: AbortSignal): AbortSignal {
    const own = new AbortController();
    const abort = () => void this.#owner.post(SOCKET_MS, () => own.abort(signal.reason));
    if (signal.aborted) own.abort(signal.reason);
    signal.addEventListener("abort", abort);
    this.defer(() => signal.removeEventListener("abort", abort));
    this.defer(currentProcess().onExit(abort));
    this.defer(abort);
    return own.signal;
  }
}
