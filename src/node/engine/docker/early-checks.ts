/** Makes the Engine check a starting container each second. Engines before 25 ignore that, and wait for the interval. */
import type { HealthConfig } from "../../../shared/cluster/objects.ts";
import type { DockerImage } from "../../../shared/docker/engine-objects.ts";
import type { ContainerConfig } from "../engine.ts";
import { isCheck } from "./container-state.ts";
import type { EngineClient } from "./engine-client.ts";
import { inspectImage } from "./inspect-image.ts";

const EARLY_INTERVAL_NS = 1e9;
/** The Engine's values for a check that names none. */
const DEFAULT_INTERVAL_NS = 30e9;
const DEFAULT_START_INTERVAL_NS = 5e9;

export async function withEarlyChecks(
  client: EngineClient,
  config: ContainerConfig,
): Promise<ContainerConfig> {
  if (config.checksEarly !== true) return config;
  const image = await inspectImage(client, config.image);
  const times = image && earlyTimes(config.healthcheck ?? {}, image.Config.Healthcheck);
  return times ? { ...config, healthcheck: { ...config.healthcheck, ...times } } : config;
}

/**
 * The times with which a check begins early. The start interval applies only in the start period, in which failures do not
 * count. That period lasts until the first check that would count without these times, so a slow program loses no attempt.
 * Undefined if there is no check, or if the service or its image has chosen a start interval.
 */
export function earlyTimes(
  own: HealthConfig,
  image: DockerImage["Config"]["Healthcheck"],
): Pick<HealthConfig, "startInterval" | "startPeriod"> | undefined {
  const test = own.test?.length ? own.test : image.Test;
  if (!isCheck(test) || own.startInterval || image.StartInterval) return undefined;
  const interval = own.interval || image.Interval || DEFAULT_INTERVAL_NS;
  const period = own.startPeriod || image.StartPeriod || 0;
  const rounded = Math.ceil(period / DEFAULT_START_INTERVAL_NS) * DEFAULT_START_INTERVAL_NS;
  return { startInterval: Math.min(interval, EARLY_INTERVAL_NS), startPeriod: rounded || interval };
}
