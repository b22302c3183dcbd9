/** The options of `weft daemon`. The config file has the same names as keys, and other commands read it too. */
import { DEFAULT_CONFIG_FILE, LOG_LEVEL_OPTION } from "./common-options.ts";
import { type OptionTable, type OptionValues, readOptions } from "./options.ts";

export const DAEMON_OPTIONS = {
  config: {
    kind: "string",
    env: "WEFT_CONFIG",
    value: "FILE",
    help: "the daemon's config file: a JSON object with its options as keys",
  },
  host: {
    kind: "strings",
    env: "WEFT_HOST",
    value: "ADDRESS",
    help: "listen address of the API, unix://PATH or tcp://ADDRESS:PORT; may be repeated",
    default: ["unix:///run/weft.sock"],
  },
  "data-dir": {
    kind: "string",
    env: "WEFT_DATA_DIR",
    value: "DIR",
    help: "directory for this node's state",
    default: "/var/lib/weft",
  },
  "docker-host": {
    kind: "string",
    env: "WEFT_DOCKER_HOST",
    value: "ADDRESS",
    help: "socket of the local Docker Engine",
    default: "unix:///var/run/docker.sock",
  },
  "dns-listen": {
    kind: "strings",
    env: "WEFT_DNS_LISTEN",
    value: "ADDRESS:PORT",
    help: "listen address of the DNS server for load balancers, or 'none'; may be repeated",
    default: ["127.0.0.1:9353"],
  },
  "dns-zone": {
    kind: "string",
    env: "WEFT_DNS_ZONE",
    value: "NAME",
    help: "domain that this DNS server answers for: my-web.NAME is the service my-web",
    default: "weft",
  },
  "election-timeout": {
    kind: "string",
    env: "WEFT_ELECTION_TIMEOUT",
    value: "DURATION",
    help: "time without the leader's heartbeat after which managers elect another one, 1s to 10s; give all managers the same",
    default: "4s",
  },
  etcd: {
    kind: "string",
    env: "WEFT_ETCD",
    value: "FILE",
    help: "the etcd program for clusters with several managers, 3.5.16 or a later 3.5; default Weft's own",
  },
  "floating-program": {
    kind: "string",
    env: "WEFT_FLOATING_PROGRAM",
    value: "FILE",
    help: "program that gets a floating address and its interface as arguments when this node takes the address; for clouds, which ignore ARP",
  },
  "log-level": LOG_LEVEL_OPTION,
  "metrics-addr": {
    kind: "string",
    env: "WEFT_METRICS_ADDR",
    value: "ADDRESS:PORT",
    help: "serve Prometheus metrics here too, for example 127.0.0.1:9480; the API's socket always serves them",
  },
  "no-container-options": {
    kind: "boolean",
    env: "WEFT_NO_CONTAINER_OPTIONS",
    help: "take no new task with the labels weft.container.*, such as devices or privileged",
  },
  "no-flow-offload": {
    kind: "boolean",
    env: "WEFT_NO_FLOW_OFFLOAD",
    help: "send established connections through the host's firewall rules too; slower, but needed if you filter them there",
  },
  "node-generic-resource": {
    kind: "strings",
    env: "WEFT_NODE_GENERIC_RESOURCE",
    value: "KIND=VALUE",
    help: "resource that services can reserve with --generic-resource: a number, as gpu=2, or a name, as gpu=UUID; may be repeated; adds to node-generic-resources of the Docker Engine's daemon.json",
  },
  "publish-default-address": {
    kind: "strings",
    env: "WEFT_PUBLISH_DEFAULT_ADDRESS",
    value: "NETWORK|INTERFACE",
    help: "serve published ports only on this host's addresses in NETWORK or on INTERFACE; service labels override this; may be repeated; default all addresses",
  },
  tlscacert: {
    kind: "string",
    value: "FILE",
    help: "CA certificate that client certificates are checked against (tcp://)",
  },
  tlscert: { kind: "string", value: "FILE", help: "the server's certificate (tcp://)" },
  tlskey: { kind: "string", value: "FILE", help: "the server's private key (tcp://)" },
} as const satisfies OptionTable;

/** For commands that work on the local host: they read the daemon's config file, so they find a daemon with other paths. */
export function readHostOptions<const T extends OptionTable>(
  table: T,
  words: readonly string[],
): OptionValues<T> {
  return readOptions(table, {
    words,
    env: process.env,
    configFile: DEFAULT_CONFIG_FILE,
    configTable: DAEMON_OPTIONS,
  });
}
