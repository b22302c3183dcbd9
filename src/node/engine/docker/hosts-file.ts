/**
 * The text of a task's /etc/hosts. The Engine's own file gives the task's name an address in each of its networks, in
 * random order. Programs advertise the first of them, and other tasks cannot reach the one in the mesh's network.
 */
import { posix } from "node:path";
import type { ContainerConfig } from "../engine.ts";

const HOSTS_PATH = "/etc/hosts";
/** As in `--host NAME:host-gateway`: this host, as containers reach it. */
const HOST_GATEWAY = "host-gateway";
/** Settings that turn IPv6 off in the whole container. */
const IPV6_SETTINGS = ["net.ipv6.conf.all.disable_ipv6", "net.ipv6.conf.lo.disable_ipv6"];

/** The lines that the Engine writes for each container. */
const LOOPBACK = "127.0.0.1\tlocalhost";
const LOOPBACK_IPV6 = [
  "::1\tlocalhost ip6-localhost ip6-loopback",
  "fe00::\tip6-localnet",
  "ff00::\tip6-mcastprefix",
  "ff02::1\tip6-allnodes",
  "ff02::2\tip6-allrouters",
];

/**
 * Whether the Engine's file would be ambiguous, or lack a name. A file that the user mounts has priority. Only the Engine knows the
 * addresses in networks with local drivers.
 */
export function needsHostsFile({ networks = [], mounts }: ContainerConfig): boolean {
  return (
    (networks.length > 1 || networks.some(({ ownNames }) => ownNames !== undefined)) &&
    networks.every(({ addresses }) => addresses.length > 0) &&
    !mounts.some(({ target }) => isHostsPath(target))
  );
}

export function isHostsPath(path: string | undefined): boolean {
  return path !== undefined && posix.resolve("/", path) === HOSTS_PATH;
}

export function needsHostGateway({ extraHosts = [] }: ContainerConfig): boolean {
  return extraHosts.some((entry) => entry.endsWith(`:${HOST_GATEWAY}`));
}

export interface HostsFileInit {
  readonly hostname: string;
  /** The address of HOST_GATEWAY. */
  readonly hostGateway?: string | undefined;
}

/** The file's text. Users' entries come first, as in the Engine's file, so that they have priority. */
export function hostsFile(config: ContainerConfig, init: HostsFileInit): string {
  const { networks = [], extraHosts = [], sysctls = {} } = config;
  const { hostname, hostGateway = "" } = init;
  const hasIPv6 = !IPV6_SETTINGS.some((name) => sysctls[name] === "1");
  const extra = extraHosts.flatMap((entry) => {
    const colon = entry.indexOf(":");
    const [name, address] = [entry.slice(0, colon), entry.slice(colon + 1)];
    const known = address === HOST_GATEWAY ? hostGateway : address;
    return known === "" ? [] : [`${known}\t${name}`];
  });
  // A name with a domain is known by its first part too.
  const names = hostname.includes(".") ? `${hostname} ${hostname.split(".", 1)[0]}` : hostname;
  const own = networks
    .filter(({ isMesh }) => isMesh !== true)
    .flatMap(({ addresses, ownNames = [] }) =>
      addresses.map((address) => `${address}\t${[names, ...ownNames].join(" ")}`),
    );
  return [LOOPBACK, ...(hasIPv6 ? LOOPBACK_IPV6 : []), ...extra, ...own, ""].join("\n");
}
