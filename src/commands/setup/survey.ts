/** The facts about a host, and the scripts that read them. The scripts change nothing. */
import { API_SOCKET } from "../../base/net/engine-socket.ts";
import { decoder, flag, list, object, text } from "../../shared/docker/fields.ts";
import { compareVersions } from "./packages.ts";

export interface Survey extends Membership {
  /** The host as the user has named it. */
  readonly destination: string;
  readonly hostname: string;
  /** "deb" or "rpm". Empty on other systems, and without systemd. */
  readonly format: string;
  readonly processor: string;
  readonly addresses: readonly { readonly link: string; readonly cidr: string }[];
  /** "ufw", "firewalld" or empty. */
  readonly firewall: string;
  /** `foreign`: an Engine that the package manager does not know, such as a snap. */
  readonly engine: "missing" | "installed" | "foreign" | "swarm";
  /** The package with the kernel's WireGuard. Empty if the kernel has it. */
  readonly wireGuardPackage: string;
  /** `unfinished`: the package manager was interrupted. `foreign`: from a tarball, npm or a clone. */
  readonly installation: "none" | "unfinished" | "complete" | "foreign";
  /** The installed package's version, or empty. */
  readonly version: string;
  /** The daemon has started before the installation. */
  readonly isDaemonStale: boolean;
  readonly isSocketSwitched: boolean;
  /** The login's user, if only sudo lets that user reach the API. Otherwise empty. */
  readonly userOutsideGroup: string;
  /** On a manager: the cluster has a service, or does not answer. */
  readonly hasServices: boolean;
  /** On a manager: the cluster has the setting of `weft encryption on`. */
  readonly isEncryptionOn: boolean;
}

export interface Membership {
  /** Docker's `LocalNodeState`. Empty if no daemon answers. */
  readonly state: string;
  readonly error: string;
  /** Empty if the host is in no cluster. */
  readonly nodeID: string;
  /** On a running manager: its `address:port`. Otherwise empty. */
  readonly managerAddr: string;
  readonly hasAutolock: boolean;
  /** The leader's list. Empty if this host reaches no leader. */
  readonly nodes: readonly ClusterNode[];
}

export interface ClusterNode {
  readonly id: string;
  readonly hostname: string;
  readonly address: string;
  readonly version: string;
  readonly isReady: boolean;
  readonly isManager: boolean;
  readonly isLeader: boolean;
  /** A manager that counts for the quorum. Only managers know this. */
  readonly isReachable: boolean;
}

export const DOCKER = `docker -H unix://${API_SOCKET}`;
/** The uploaded package, without its extension. It stays until the installation is seen to succeed. */
export const UPLOAD = "/var/cache/weft-setup";
/** Each installation replaces the file of the daemon's Node.js. */
export const IS_DAEMON_STALE = `readlink "/proc/$(systemctl show -p MainPID --value weft)/exe" | grep -q '(deleted)$'`;

/**
 * These commands list the installed packages that meet Weft's dependency on an Engine. A package may also provide one of the
 * names. dpkg accepts that only with a version.
 */
export const ENGINE_PACKAGES = {
  deb: `dpkg-query -W -f '\${db:Status-Status} \${Package} (= \${Version}), \${Provides}\\n' |
    grep -Ev '^(not-installed|config-files)' | grep -E ' (docker[.]io|docker-ce|moby-engine) [(]'`,
  rpm: "rpm -q --qf 'installed %{NAME}\\n' --whatprovides docker-ce moby-engine | grep ^installed",
};

/** Each fact is a line "@NAME", and then a command's output. A command that fails or hangs leaves its fact empty. */
export const MEMBERSHIP_SCRIPT = `set +e
echo @swarm; timeout 60 ${DOCKER} info --format '{{json .Swarm}}'
echo @identity; cat /var/lib/weft/node.json; echo
echo @nodes; timeout 60 weft nodes --format json
echo @managers; timeout 60 ${DOCKER} node ls --format '{{.ID}} {{.ManagerStatus}}'
true`;

export const SURVEY_SCRIPT = `set +e
echo @hostname; uname -n
echo @systemd; ls -d /run/systemd/system
if command -v apt-get >/dev/null; then
  echo @format; echo deb "$(dpkg --print-architecture)"
  echo @package; dpkg-query -W -f '\${db:Status-Status} \${Version}\\n' weft | grep -Ev '^(not-installed|config-files)'
  echo @engine-package; ${ENGINE_PACKAGES.deb}
  kernel=linux-image-$(dpkg --print-architecture); ! grep -q '^ID.*ubuntu' /etc/os-release || kernel=linux-modules-$(uname -r)
elif command -v dnf >/dev/null; then
  echo @format; echo rpm "$(uname -m)"
  echo @package; rpm -qa --qf 'installed %{VERSION}\\n' weft
  echo @engine-package; ${ENGINE_PACKAGES.rpm}
  kernel=kernel-modules-core
fi
echo @wireguard; [ -d /sys/module/wireguard ] || modprobe --dry-run --quiet wireguard || echo "$kernel"
echo @upload; ls ${UPLOAD}.deb ${UPLOAD}.rpm
echo @program; command -v weft
echo @stale; ${IS_DAEMON_STALE} && echo yes
echo @socket; ls /etc/weft/docker-socket
echo @outside-group; [ -z "$SUDO_USER" ] || id -nG "$SUDO_USER" | tr ' ' '\\n' | grep -qx docker || echo "$SUDO_USER"
echo @addresses; ip -o address show up scope global | grep -Ewv 'temporary|deprecated'
echo @firewall; if ufw status | grep -qw active; then echo ufw; elif firewall-cmd -q --state; then echo firewalld; fi
echo @dockerd; command -v dockerd
echo @other-engine; ls -d /var/snap/docker/current; grep -E ' (/var)?/run/docker.sock$' /proc/net/unix
engine=/run/docker-engine.sock; [ -L /run/docker.sock ] || engine=/run/docker.sock
echo @engine
# A request would start a stopped Engine.
if [ -e /run/docker.pid ]; then timeout 60 docker -H unix://$engine info --format '{{.Swarm.LocalNodeState}}'
elif [ -e /var/lib/docker/swarm/docker-state.json ]; then echo active; fi
echo @unused; services=$(timeout 60 ${DOCKER} service ls -q) && [ -z "$services" ] && echo yes
echo @encryption; timeout 60 weft encryption --format json
${MEMBERSHIP_SCRIPT}`;

const decodeSwarm = decoder(
  object({
    NodeID: text,
    LocalNodeState: text,
    Error: text,
    ControlAvailable: flag,
    RemoteManagers: list(object({ NodeID: text, Addr: text })),
    Cluster: object({ Spec: object({ EncryptionConfig: object({ AutoLockManagers: flag }) }) }),
  }),
);
const decodeIdentity = decoder(object({ nodeID: text }));
const NODE = { ID: text, Hostname: text, Addr: text, Version: text, State: text, Role: text };
const decodeNodes = decoder(list(object({ ...NODE, Leader: flag })));

export function parseMembership(output: string): Membership {
  const json = (name: string): unknown => JSON.parse(linesOf(output, name).join("") || "null");
  const swarm = decodeSwarm(json("swarm"));
  const own = swarm.RemoteManagers.find(({ NodeID }) => NodeID === swarm.NodeID);
  const managers = new Set(linesOf(output, "managers"));
  return {
    state: swarm.LocalNodeState,
    error: swarm.Error,
    // A stopped or locked daemon does not name its node.
    nodeID: swarm.NodeID || decodeIdentity(json("identity")).nodeID,
    managerAddr: swarm.ControlAvailable ? (own?.Addr ?? "") : "",
    hasAutolock: swarm.Cluster.Spec.EncryptionConfig.AutoLockManagers,
    nodes: decodeNodes(json("nodes")).map((node) => ({
      id: node.ID,
      hostname: node.Hostname,
      address: node.Addr,
      version: node.Version,
      isReady: node.State === "ready",
      isManager: node.Role === "manager",
      isLeader: node.Leader,
      isReachable: managers.has(`${node.ID} Leader`) || managers.has(`${node.ID} Reachable`),
    })),
  };
}

export function parseSurvey(destination: string, output: string): Survey {
  const fact = (name: string) => linesOf(output, name).join("\n");
  const rows = (name: string) => linesOf(output, name).map((line) => line.split(/\s+/));
  const [format = "", processor = ""] = fact("systemd") ? fact("format").split(" ") : [];
  const versions = rows("package").map(([, version = ""]) => version);
  const engine = engineOf(fact("dockerd"), fact("engine-package"), fact("other-engine"));
  return {
    ...parseMembership(output),
    destination,
    hostname: fact("hostname"),
    format,
    processor,
    addresses: rows("addresses").map(([, link = "", , cidr = ""]) => ({ link, cidr })),
    firewall: fact("firewall"),
    engine: ["", "inactive"].includes(fact("engine")) ? engine : "swarm",
    wireGuardPackage: fact("wireguard"),
    installation: installationOf(fact("package"), fact("program"), fact("upload")),
    version: versions.sort(compareVersions).at(-1) ?? "",
    isDaemonStale: fact("stale") !== "",
    isSocketSwitched: fact("socket") !== "",
    userOutsideGroup: fact("outside-group"),
    hasServices: fact("unused") === "",
    isEncryptionOn: /"IsOn": *true/.test(fact("encryption")),
  };
}

/** Weft's package depends on an Engine's package. Beside any other Engine, it would bring a second one. */
function engineOf(program: string, packages: string, traces: string): Survey["engine"] {
  if (program !== "" && packages !== "") return "installed";
  return program === "" && traces === "" ? "missing" : "foreign";
}

/** After an interruption, dpkg has another status, and rpm lists two versions. With an upload, they may be about to begin. */
function installationOf(packages: string, program: string, upload: string): Survey["installation"] {
  if (packages === "") return program === "" ? "none" : "foreign";
  return /^installed \S+$/.test(packages) && upload === "" ? "complete" : "unfinished";
}

function linesOf(output: string, name: string): readonly string[] {
  const section = output.split(/^@/m).find((each) => each.startsWith(`${name}\n`)) ?? "";
  return section.split("\n").slice(1).filter(Boolean);
}
