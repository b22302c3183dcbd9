/** `weft daemon` */
import { parseListenHost } from "../api/address.ts";
import { messageOf } from "../base/errors.ts";
import { installation } from "../base/installation.ts";
import { createLogger } from "../base/logger.ts";
import { keepTickShape } from "../base/tick-shape.ts";
import { parseGenericResources } from "../cluster/generic-resources.ts";
import { parsePlaces } from "../cluster/publish-labels.ts";
import { isDomainName, parseListener } from "../keeper/dns/name-sets.ts";
import { type Command, UsageError } from "./command.ts";
import { DEFAULT_CONFIG_FILE, EXECUTABLE, logLevelOf } from "./common-options.ts";
import { DAEMON_OPTIONS, readHostOptions } from "./daemon-options.ts";
import { readTlsFiles } from "./tls-files.ts";

/** Versions before 24 cannot run the sources. 24.20, 24.21 and 26.3 to 26.8 lose HTTP/2 streams. */
const NODE_MAJOR_MIN = 24;
const FAULTY_NODE = /^(24\.2[01]|26\.[3-8])\./;

export const daemonCommand: Command = {
  summary: "Run this host's daemon: Docker's API, and the mesh",
  description: [
    "Serves Docker's Engine API with Weft's own swarm mode, and passes all other calls to the local Docker Engine. Starts its keeper if none runs. Needs root.",
    `A flag overrides its environment variable, which overrides the config file ${DEFAULT_CONFIG_FILE}.`,
  ],
  options: DAEMON_OPTIONS,
  examples: [
    "weft daemon",
    "weft daemon --host unix:///run/weft.sock --host tcp://192.168.99.100:2376 \\",
    "  --tlscacert ca.pem --tlscert server.pem --tlskey server-key.pem",
    "weft daemon --metrics-addr 127.0.0.1:9480",
    "weft daemon --publish-default-address 192.168.99.0/24 --publish-default-address 127.0.0.0/8",
    "weft daemon --publish-default-address eth1 --publish-default-address lo",
  ],
  async run(words) {
    const options = readHostOptions(DAEMON_OPTIONS, words);
    const tls = readTlsFiles(options);
    // Check all options first: the keeper that the daemon starts outlives a daemon that fails.
    for (const host of options.host) asUsage(() => parseListenHost(host, tls !== undefined));
    refuseUnfitHost();
    const logLevel = logLevelOf(options["log-level"]);
    // The daemon survives the end of the process that reads its log from a pipe.
    process.stderr.on("error", () => {});
    keepTickShape();
    const { runDaemon } = await import("../node/daemon.ts");
    const { parseMetricsAddr } = await import("../api/metrics.ts");
    const { "metrics-addr": metrics } = options;
    const metricsAddr =
      metrics === undefined ? undefined : asUsage(() => parseMetricsAddr(metrics));
    await runDaemon({
      hosts: options.host,
      dataDir: options["data-dir"],
      dockerHost: options["docker-host"],
      logLevel,
      zone: zoneOf(options),
      publishDefault: publishDefaultOf(options),
      genericResources: asUsage(() => parseGenericResources(options["node-generic-resource"])),
      etcd: options.etcd,
      isOffloading: !options["no-flow-offload"],
      executable: [EXECUTABLE],
      ...(metricsAddr === undefined ? {} : { metricsAddr }),
      log: createLogger({ level: logLevel }),
      ...(tls === undefined ? {} : { tls }),
    });
    return 0;
  },
};

/** Turns an error in an option's value into a usage error. */
function asUsage<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw new UsageError(messageOf(error), { cause: error });
  }
}

function refuseUnfitHost(): void {
  const { node } = process.versions;
  if (Number(node.split(".")[0]) < NODE_MAJOR_MIN || FAULTY_NODE.test(node))
    throw new Error(
      `Node.js ${node} cannot run Weft. Install Weft's own again: ${installation.repairCommand}`,
    );
  if (process.getuid?.() !== 0)
    throw new Error("needs root: it writes nftables rules, links and routes");
}

function publishDefaultOf(
  options: Readonly<Record<"publish-default-address", readonly string[]>>,
): readonly string[] {
  const { "publish-default-address": networks } = options;
  if (networks.length === 0) return [];
  return asUsage(() => parsePlaces("--publish-default-address", networks.join(",")));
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
