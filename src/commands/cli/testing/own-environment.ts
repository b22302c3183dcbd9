/** A module's test files share a process, and with it the variables that choose a daemon. */
import { afterEach, beforeEach } from "node:test";

/** Starts each test without the developer's settings for Docker, and undoes the test's changes. */
export function useOwnEnvironment(): void {
  const { env } = process;
  let saved: NodeJS.ProcessEnv;
  beforeEach(() => {
    saved = { ...env };
    for (const name of Object.keys(env)) if (/^(DOCKER_|WEFT_HOST)/.test(name)) delete env[name];
    env["DOCKER_CONFIG"] = "/nonexistent";
  });
  afterEach(() => {
    for (const name of Object.keys(env)) if (!(name in saved)) delete env[name];
    Object.assign(env, saved);
  });
}
