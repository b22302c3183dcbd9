/** The context that the steps of `weft import` share. */
import type { Clock } from "../../base/clock.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { EngineClient } from "../../node/engine/docker/engine-client.ts";

/** The command's process. */
export interface StepContext {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly print: (line: string) => void;
}

/** A client of the API at `host`, as unix:///run/weft.sock. */
export function weftClient(host: string): EngineClient {
  const socketPath = /^unix:\/\/(\/.+)$/.exec(host)?.[1];
  if (socketPath === undefined) {
    throw new InvalidParameterError(`'${host}' is not as unix:///run/weft.sock`);
  }
  return new EngineClient({ socketPath });
}
