/** Judges the facts about a host. Pure. The findings come in the order in which a user would fix the problems. */

import { installation } from "../../base/installation.ts";
import { API_SOCKET } from "../../base/net/engine-socket.ts";
import { bytesText } from "../../base/text/byte-size.ts";
import { shortList } from "../../base/text/short-list.ts";
import { LEAVE_SWARM_MODE } from "../../daemon/host/engine-swarm-mode.ts";
import { diskProblems, flowProblems } from "../../node/agent/host/host-checks.ts";
import { textsOf } from "../../shared/cluster/nodes/host-problem-texts.ts";
import { portReasonKind } from "../../shared/cluster/stored-texts.ts";
import { OLD_HOST } from "../../shared/protocol/old-releases.ts";
import { clusterFindings, GOSSIP_PORTS } from "./cluster-checks.ts";
import { crashFindings } from "./crash-checks.ts";
import { settingFindings } from "./engine-setting-checks.ts";
import type { HostFacts, KernelFacts } from "./facts.ts";
import { type Finding, fail, findingOf, ok, REPAIRED_BY_DAEMON, warn } from "./finding.ts";
import { limitFindings } from "./limit-checks.ts";
import { proxyFindings } from "./proxy-checks.ts";
import { snapshotFindings } from "./snapshot-checks.ts";
import { wayFindings } from "./way-checks.ts";

const TUNNEL_PORT = "4789/udp";
const MANAGER_PORT = "2377/tcp";

/** Every check's finding, the good ones too. */
export function findingsOf(facts: HostFacts): Finding[] {
  // Without root, a running Engine or daemon would look stopped.
  if (facts.kernel === undefined)
    return [fail("rights", "not root", "run it as root: most facts cannot be read otherwise")];
  // Without its tools, the doctor would blame the kernel, and take Weft's tunnel for another program's.
  if (facts.missingTools.length > 0) return [...tools(facts), ...engine(facts)];
  return [
    ...kernel(facts.release, facts.kernel),
    ...tools(facts),
    ...engine(facts),
    ...settingFindings(facts.engine?.info),
    socket(facts),
    ...disk(facts),
    ...clock(facts),
    ...connections(facts),
    ...limitFindings(facts.limits ?? []),
    ...daemon(facts),
    ...crashFindings(facts.crashes ?? []),
    ...ports(facts),
    ...routing(facts),
    ...firewalls(facts),
    ...proxyFindings(facts.proxy, facts.usesDnf),
    ...clusterFindings(facts),
    ...ways(facts),
    ...snapshotFindings(facts.snapshots),
  ];
}

const KERNEL_CURE =
  "Weft needs Linux 5.10 and nftables 0.9.8 or newer, with the modules of nftables, VXLAN, veth and bridge. Install the distribution's full kernel. For a container, load the modules on its host";

/** Reports the kernel's first problem. Further ones mostly have the same cause. */
function kernel(
  release: string,
  { problems, minorEffects, offloadProblem }: KernelFacts,
): Finding[] {
  const [problem] = problems;
  if (problem !== undefined)
    return [fail("kernel", `the mesh does not work on Linux ${release}: ${problem}`, KERNEL_CURE)];
  const findings = [
    ok("kernel", `Linux ${release} accepts the mesh's links, routes and rules`),
    ...minorEffects.map((effect) =>
      warn(
        "rules",
        `this host refuses a rule that the mesh works without: ${effect}`,
        "nothing, unless this matters for your services. A full kernel outside of a container accepts the rule",
      ),
    ),
  ];
  if (offloadProblem === undefined) return findings;
  return [
    ...findings,
    warn(
      "kernel",
      `this host lacks flow offload, the fast path of established connections and overlay networks: ${offloadProblem}`,
      "nothing, unless you need the speed. It needs Linux 6.1 or newer with BTF, libbpf 1, and root outside of a container",
    ),
  ];
}

const APT = {
  tools: "apt-get install nftables iproute2 iptables util-linux",
  ping: "apt-get install iputils-ping",
};
const DNF = {
  tools: "dnf install nftables iproute iptables-nft util-linux",
  ping: "dnf install iputils",
};

function tools({ missingTools, canPing, usesDnf }: HostFacts): Finding[] {
  const install = usesDnf ? DNF : APT;
  const findings =
    missingTools.length === 0
      ? [ok("tools", "all there")]
      : [fail("tools", `not found: ${missingTools.join(", ")}`, install.tools)];
  if (canPing) return findings;
  return [
    ...findings,
    warn("tools", "ping is missing, so the connection to other nodes is not tested", install.ping),
  ];
}

function engine({ engine: found, socket: { path } }: HostFacts): Finding[] {
  if (found === undefined) {
    const fix = `start it: systemctl start docker. If its socket is not ${path}, set docker-host`;
    return [fail("Engine", "the Docker Engine does not answer", fix)];
  }
  if (found.swarm !== "inactive") {
    return [
      fail(
        "Engine",
        `Docker ${found.version} is in swarm mode itself (${found.swarm})`,
        found.isSwarmEmpty === true ? LEAVE_EMPTY_SWARM : LEAVE_SWARM_MODE,
      ),
    ];
  }
  if (isTooOld(found.version)) {
    return [
      fail(
        "Engine",
        `Docker ${found.version} is older than ${ENGINE_MIN.join(".")}, which Weft needs`,
        "install a newer Docker Engine (the distribution's, or Docker's own packages)",
      ),
    ];
  }
  if (CRASHING_ENGINES.test(found.version)) {
    const problem = `Docker ${found.version} can crash with a network plugin such as Weft's`;
    return [warn("Engine", problem, "install Docker Engine 29.0.3 or newer")];
  }
  return [ok("Engine", `Docker ${found.version}, not in swarm mode`)];
}

const LEAVE_EMPTY_SWARM =
  "that swarm has no other node, and no service, secret or config. Run 'weft docker-socket engine' and 'docker swarm leave --force' to end it";

/** The Engines that crash: 29.0.0 to 29.0.2, also with a suffix such as "+dfsg1" (moby/moby#51558). */
const CRASHING_ENGINES = /^29\.0\.[0-2](?!\d)/;

const ENGINE_MIN = [20, 10] as const;

/** Whether the Engine's version is too old. A version that is not a number, such as that of a development build, is accepted. */
function isTooOld(version: string): boolean {
  const [major = Number.NaN, minor = Number.NaN] = version.split(".").map(Number);
  return major < ENGINE_MIN[0] || (major === ENGINE_MIN[0] && minor < ENGINE_MIN[1]);
}

/**
 * Reports which API answers at the Engine's usual socket. Either API may be intended. But `docker swarm init` prints the
 * same for both, so users cannot tell them apart.
 */
function socket({ socket: { path, api } }: HostFacts): Finding {
  if (api === "cluster") return ok("socket", `Weft answers at ${path}`);
  return ok(
    "socket",
    `the Docker Engine answers at ${path}, not Weft. To reach Weft, run 'weft docker-socket cluster' or set DOCKER_HOST=unix://${API_SOCKET}`,
  );
}

/**
 * Reports whether the clock is synchronized, because a wrong one breaks certificates. A member's managers also report how
 * far it is off.
 */
function clock({ isClockKept }: HostFacts): Finding[] {
  if (isClockKept === undefined) return [];
  if (isClockKept) return [ok("clock", "synchronized")];
  return [
    warn(
      "clock",
      "this host's clock is not synchronized",
      "use the time server of the other hosts (timedatectl set-ntp true)",
    ),
  ];
}

function connections({ connections: found }: HostFacts): Finding[] {
  if (found === undefined) return [];
  const [problem] = flowProblems(found);
  const room = `conntrack has ${found.count} connections and room for ${found.max}`;
  return [problem ? findingOf(problem, "flows") : ok("flows", room)];
}

/**
 * Reports the TCP connections to peers that fail. Wrong checksums break TCP as a firewall does, and have a finding of
 * their own.
 */
function ways({ ways: found = [], mesh, gossip }: HostFacts): Finding[] {
  const hasWrongChecksums = gossip?.peerProblems.some(({ kind }) => kind === "checksum");
  return hasWrongChecksums ? [] : wayFindings(found, mesh?.peers ?? []);
}

function disk({ engine: found }: HostFacts): Finding[] {
  return (found?.disks ?? []).map((space) => {
    const [problem] = diskProblems(space);
    const room = `${space.path} has ${bytesText(space.freeBytes)} free`;
    return problem ? findingOf(problem, "disk") : ok("disk", room);
  });
}

function daemon({ member, hasOldKeeper }: HostFacts): Finding[] {
  if (hasOldKeeper) return [fail("upgrade", OLD_HOST.problem, OLD_HOST.fix)];
  if (member === undefined) {
    return [warn("daemon", "no weft daemon answers", `start it: ${installation.startCommand}`)];
  }
  if (member.state === "locked") {
    return [warn("member", "a manager that is locked", "run 'docker swarm unlock'")];
  }
  if (member.error !== "") {
    return [
      fail(
        "member",
        member.error,
        member.isManager
          ? "see the daemon's log. Do not run 'docker swarm leave --force' here before another manager or a backup has the cluster's state: it deletes every service and secret"
          : "see the daemon's log",
      ),
    ];
  }
  if (member.state !== "active") {
    return [ok("member", "in no cluster yet: run 'docker swarm init' or 'docker swarm join'")];
  }
  return [ok("member", member.isManager ? "a manager" : "a worker")];
}

const FREE_THE_PORT =
  "stop the process that uses it, or publish the port at other addresses with the service's label weft.publish.address. Weft takes the port some seconds later";
const MORE_FILES = "publish fewer ports, or start the keeper again with a higher limit";

function ports(facts: HostFacts): Finding[] {
  const { takenPorts, member, mesh: found, conflictingPorts, unservedPorts } = facts;
  const findings: Finding[] = [];
  if (takenPorts.includes(MANAGER_PORT) && member?.isManager !== true) {
    findings.push(
      fail(
        "ports",
        `${MANAGER_PORT} is in use: this host cannot be a manager`,
        "stop the program that uses it (ss -ltnp 'sport = :2377'), or use another --listen-addr",
      ),
    );
  }
  if (takenPorts.includes(TUNNEL_PORT) && found === undefined) {
    findings.push(
      warn(
        "ports",
        `another tunnel or process uses ${TUNNEL_PORT}`,
        "a VXLAN tunnel with another VNI does no harm; otherwise use 'docker swarm init --data-path-port'",
      ),
    );
  }
  const taken = takenPorts.filter((port) => GOSSIP_PORTS.includes(port));
  const isFree = member === undefined || !["active", "error", "locked"].includes(member.state);
  if (taken.length > 0 && isFree) {
    findings.push(
      fail(
        "ports",
        `${taken.join(" and ")} in use: this host could not gossip with the other nodes`,
        "stop the program that uses it (ss -lntup 'sport = :7946')",
      ),
    );
  }
  for (const { ports: named, reason } of conflictingPorts ?? []) {
    findings.push(
      warn(
        "ports",
        `published ${named} ${named.startsWith("ports") ? "are" : "is"} not answered on this host: ${reason}`,
        portReasonKind(reason) === "fileLimit" ? MORE_FILES : FREE_THE_PORT,
      ),
    );
  }
  if (unservedPorts.length > 0) {
    const { problem, fix } = textsOf({ kind: "sctp" });
    findings.push(
      warn("ports", `${problem}: tasks here cannot serve ${shortList(unservedPorts)}`, fix),
    );
  }
  if (member?.state === "active" && conflictingPorts === undefined) {
    findings.push(
      fail(
        "keeper",
        "the keeper does not answer",
        "the daemon starts one by itself. Its log says why it cannot",
      ),
    );
  }
  return findings.length > 0 ? findings : [ok("ports", "free, or used by Weft")];
}

function routing({ forwarding, hasDefaultRoute, mesh: found }: HostFacts): Finding[] {
  const findings: Finding[] = [];
  if (found !== undefined && !forwarding) {
    findings.push(
      fail(
        "forwarding",
        "net.ipv4.ip_forward is 0: no connection is forwarded to tasks",
        "start the Docker Engine, which sets it to 1; find what sets it to 0 (a file in /etc/sysctl.d)",
      ),
    );
  }
  if (!hasDefaultRoute) {
    findings.push(
      warn(
        "routes",
        "no default route: clients without a route of their own get no answer at this host",
        "add a default route, or one for the clients' networks",
      ),
    );
  }
  return findings.length > 0
    ? findings
    : [ok("routes", "forwarding is on, and there is a default route")];
}

function firewalls({ firewallLacks, firewallProblems, mesh: found }: HostFacts): Finding[] {
  const problems = firewallProblems.map((problem) => findingOf(problem, "firewall"));
  // Weft adds its rules to firewalls when the host becomes a member.
  const lacks = (found === undefined ? [] : firewallLacks).map((lack) =>
    fail("firewall", lack, REPAIRED_BY_DAEMON),
  );
  const findings = [...problems, ...lacks];
  return findings.length > 0 ? findings : [ok("firewall", "lets the mesh's packets pass")];
}
