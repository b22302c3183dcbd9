/** Checks the values of the daemon's options. `weft doctor` uses the same checks. */

import { isAbsolute } from "node:path";
import { defined } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import { enginePathOf } from "../../../base/net/engine-socket.ts";
import { parseListenHost } from "../../../daemon/api/server/address.ts";
import { parseMetricsAddr } from "../../../daemon/api/weft/reports/metrics.ts";
import type { DaemonOptions } from "../../../daemon/daemon.ts";
import { parseElectionTimeout } from "../../../manager/etcd/elections.ts";
import { isDomainName, parseListener } from "../../../node/keeper/dns/name-sets.ts";
import { parseHostAddresses } from "../../../shared/cluster/labels/address-values.ts";
import { parseGenericResources } from "../../../shared/cluster/nodes/generic-resources.ts";
import { UsageError } from "../usage-error.ts";
import { logLevelOf } from "./common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./daemon-options.ts";
import { readTlsFiles } from "./tls-files.ts";

/** Reads flags, variables and the config file. Throws a UsageError for a value with which the daemon cannot start. */
export function daemonSettingsOf(
  words: readonly string[],
): Omit<DaemonOptions, "executable" | "log"> {
  const options = readHostOptions(DAEMON_OPTIONS, words);
  const { "metrics-addr": metrics } = options;
  const tls = readTlsFiles(options);
  for (const host of options.host) asUsage(() => parseListenHost(host, tls !== undefined));
  const metricsAddr = metrics === undefined ? undefined : asUsage(() => parseMetricsAddr(metrics));
  return {
    hosts: options.host,
    dataDir: options["data-dir"],
    engineSocket: asUsage(() => enginePathOf(options["docker-host"])),
    logLevel: logLevelOf(options["log-level"]),
    zone: zoneOf(options),
    publishDefault: publishDefaultOf(options),
    genericResources: asUsage(() => parseGenericResources(options["node-generic-resource"])),
    forbidsContainerOptions: options["no-container-options"],
    etcd: options.etcd,
    floatingProgram: floatingProgramOf(options["floating-program"]),
    electionMs: asUsage(() => parseElectionTimeout(options["election-timeout"])),
    isOffloading: !options["no-flow-offload"],
    ...defined({ metricsAddr, tls }),
  };
}

/** A missing file does not stop the daemon. It becomes a cause of the services that need it. */
function floatingProgramOf(path: string | undefined): string | undefined {
  if (path === undefined || isAbsolute(path)) return path;
  throw new UsageError(
    `--floating-program: "${path}" is not an absolute path such as /usr/local/bin/assign-address`,
  );
}

/** Turns an error in an option's value into a usage error. */
function asUsage<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(messageOf(error), { cause: error });
  }
}

function publishDefaultOf(
  options: Readonly<Record<"publish-default-address", readonly string[]>>,
): readonly string[] {
  const { "publish-default-address": networks } = options;
  if (networks.length === 0) return [];
  try {
    return parseHostAddresses(networks.join(","));
  } catch (cause) {
    throw new UsageError(`--publish-default-address: ${messageOf(cause)}`, { cause });
  }
}

function zoneOf(
  options: Readonly<Record<"dns-zone", string>> & { "dns-listen": readonly string[] },
) {
  const zone = options["dns-zone"].toLowerCase();
  if (!isDomainName(zone)) throw new UsageError(`--dns-zone must be a domain name, not "${zone}"`);
  const [only, ...more] = options["dns-listen"];
  const listen = only === "none" && more.length === 0 ? [] : options["dns-listen"];
  for (const address of listen) {
    if (parseListener(address) !== undefined) continue;
    throw new UsageError(
      `--dns-listen must be an address and a port, such as 192.168.99.100:53 or [fd00::1]:53, not "${address}"`,
    );
  }
  return { zone, listen };
}
