/** Keeps commands such as `weft reset` on the host where they are typed. */
import { hostname } from "node:os";
import { requireKernelAccess } from "../kernel-access.ts";
import { UsageError } from "../usage-error.ts";
import { warnOnce } from "../warn-once.ts";
import { addressOf, dockerSetting, isUsualSocket } from "./docker-setting.ts";

/**
 * Refuses another host in `named`, the value of --host. Docker's setting only causes a warning, because package scripts
 * run these commands too. Makes no connection, so a command for an outage does not wait for one.
 */
export function stayOnThisHost(
  named: string | readonly string[] = process.env["WEFT_HOST"] ?? [],
): void {
  requireKernelAccess();
  const hosts = [named].flat();
  const remote = hosts.find((host) => host.startsWith("ssh://"));
  if (remote !== undefined)
    throw new UsageError(`this command does not work through ${remote}. Type it on that host`);
  const setting = dockerSetting();
  if (setting === undefined) return;
  const address = addressOf(setting) ?? "";
  if (isUsualSocket(address) || hosts.includes(address)) return;
  warnOnce(
    `this command works on this host, ${hostname()}, and ignores ${setting.name}. For another host, type it there`,
  );
}
