/** Judges the facts about a host's cluster: its managers, its nodes, and the packets between them. Pure. */

import { commandLine } from "../../base/text/shell-command.ts";
import { LOSSY_PERCENT } from "../../kernel/system/ping-loss.ts";
import { SKEW_MS_MAX } from "../../manager/dispatcher/nodes/network-messages.ts";
import { hiddenRoutes, hiddenRouteText } from "../../shared/cluster/networks/hidden-routes.ts";
import { privateNetworksAround } from "../../shared/cluster/networks/private-networks.ts";
import { subnetsOverlap } from "../../shared/cluster/networks/subnet-overlap.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import { CLOSED_PORTS } from "../../shared/mesh/gossip-report.ts";
import { LINK, TABLE, vxlanOverhead } from "../../shared/mesh/kernel-names.ts";
import { encryptionFindings, withoutExplainedPeers } from "./encryption-checks.ts";
import type {
  GossipFacts,
  HostFacts,
  ManagerFacts,
  MemberFacts,
  MeshFacts,
  NodeFacts,
  PeerFacts,
} from "./facts.ts";
import { type Finding, fail, ok, REPAIRED_BY_DAEMON, warn } from "./finding.ts";

/** TLS refuses a certificate from the future. Weft dates its certificates one day back. */
const SKEW_MS_FATAL = 23 * 3_600_000;
/** The tunnel's packets bypass conntrack. */
const UNTRACKED = "a rule of your own with 'ct state new' needs 'ct state { new, untracked }'";

export function clusterFindings(facts: HostFacts): Finding[] {
  return [
    ...facts.managers.flatMap(manager),
    ...facts.nodes.filter(({ message }) => !isOwnWarning(message, facts)).flatMap(node),
    ...severalManagers(facts),
    ...overlays(facts),
    ...(facts.exposure ? [warn("encryption", facts.exposure.problem, facts.exposure.fix)] : []),
    ...(facts.gossip === undefined
      ? []
      : [...gossip(facts.gossip, facts.mesh), ...checksums(facts.gossip)]),
    ...(facts.mesh === undefined
      ? noMesh(facts)
      : mesh(withoutExplainedPeers(facts.mesh, facts.encryption), facts)),
    ...encryptionFindings(facts),
  ];
}

function overlays({ overlaySubnets = [], hostRoutes, hostAddresses }: HostFacts): Finding[] {
  const fix = "if the tasks need such a server, move them to a network with another --subnet";
  const around = privateNetworksAround(hostAddresses);
  return hiddenRoutes(overlaySubnets, [...hostRoutes, ...around]).map((hidden) => {
    const { network, subnet, route } = hidden;
    const found = hostRoutes.includes(route)
      ? hiddenRouteText(hidden)
      : `the subnet ${subnet} of the network ${network} lies in ${route}, like this host. If your private network has a server in ${subnet}, the network's tasks do not reach it`;
    return warn("networks", found, fix);
  });
}

function noMesh({ member, missingTools }: HostFacts): Finding[] {
  // Without its tools the doctor cannot read the mesh.
  if (member?.state !== "active" || missingTools.length > 0) return [];
  return [
    fail(
      "kernel state",
      `this member has no ${LINK}, so it answers no published port`,
      "the daemon's log says why it cannot apply the mesh. The cluster also needs an ingress network: docker network ls",
    ),
  ];
}

function manager({ addr, error, skewMs }: ManagerFacts): Finding[] {
  const about = `manager ${addr}`;
  if (error !== undefined) {
    const port = `${addr.split(":").at(-1)}/tcp`;
    return [
      fail(
        about,
        `cannot be reached: ${error}`,
        `open ${port} in its host's firewall, and check that its daemon runs. If it has another address, run 'weft reconnect ADDRESS'`,
        [port],
      ),
    ];
  }
  if (skewMs === undefined || Math.abs(skewMs) <= SKEW_MS_MAX) return [ok(about, "reached")];
  const found = `its clock is ${Math.round(skewMs / 1000)} s off this host's`;
  const fix = "synchronize both hosts with the same time server (timedatectl set-ntp true)";
  return [Math.abs(skewMs) >= SKEW_MS_FATAL ? fail(about, found, fix) : warn(about, found, fix)];
}

/** A manager whose state may be outdated puts its warning on every node. The doctor shows it once. */
function isOwnWarning(message: string, { member }: HostFacts): boolean {
  return member?.warnings?.some(({ problem }) => problem === message) === true;
}

/** Only managers see the clocks, addresses and certificates of all nodes, so their reports count here. */
function node({ hostname, state, message }: NodeFacts): Finding[] {
  const fix =
    nodeStateOf({ status: { state: "down", message } }).kind === "left"
      ? "if 'weft volume ls' shows data there, let the host join again. Otherwise remove it from the list: 'docker node rm' with its ID"
      : "run 'weft doctor' on that host too";
  if (message !== "") return [warn(`node ${hostname}`, message, fix)];
  return state === "ready" ? [] : [warn(`node ${hostname}`, `it is ${state}`, fix)];
}

function severalManagers({ member, nodes, etcdProblem, isEtcdNamed }: HostFacts): Finding[] {
  const managers = nodes.filter(({ isManager }) => isManager);
  const findings = (member?.warnings ?? []).map(({ problem, fix }) =>
    warn("managers", problem, fix),
  );
  if ((isEtcdNamed || member?.isManager === true) && etcdProblem !== "") {
    const [problem = "", fix = ""] = etcdProblem.split(/: (.*)/s);
    findings.push(warn("managers", problem, fix));
  }
  if (managers.length === 2) {
    findings.push(
      warn(
        "managers",
        `the cluster has two managers (${managers.map(({ hostname }) => hostname).join(", ")}). If either is lost, it cannot be changed`,
        "add a third manager with 'docker node promote', or make one of the two a worker with 'docker node demote'",
      ),
    );
  }
  return findings;
}

export const GOSSIP_PORTS: readonly string[] = ["7946/tcp", "7946/udp"];

/** A node cannot tell that the other protocol is open: it may work in one direction only, or through a third node. */
const OPEN_GOSSIP = "open 7946/tcp and 7946/udp in the firewalls of both hosts";

const GOSSIP_FIXES: Readonly<
  Record<string, readonly [found: string, fix: string, closedPorts?: readonly string[]]>
> = {
  udp: ["7946/udp is closed", OPEN_GOSSIP, GOSSIP_PORTS],
  tcp: ["7946/tcp is closed", OPEN_GOSSIP, GOSSIP_PORTS],
  key: [
    "its gossip is encrypted with a key that this host does not have",
    "check that both hosts reach a manager",
  ],
  name: [
    "it uses the certificate of another member",
    "run 'weft reset --force' on the copy, not on the original, and let it join",
  ],
};

/** Only the daemon can find these, by watching its peers for a while. */
function checksums({ peerProblems }: GossipFacts): Finding[] {
  return peerProblems
    .filter(({ kind }) => kind === "checksum")
    .map(({ host }) =>
      fail(
        `tunnel to ${host}`,
        "packets from this host arrive with wrong checksums: pings pass, TCP and UDP do not",
        "turn off the broken offload of this host's uplink (ethtool -K DEV tx-checksum-ip-generic off tx-udp_tnl-segmentation off), or install a newer driver",
      ),
    );
}

function gossip({ problem, peerProblems }: GossipFacts, found: MeshFacts | undefined): Finding[] {
  const fix = "check that this host reaches a manager, and that no other program uses port 7946";
  if (problem !== "") return [fail("gossip", `this host does not gossip: ${problem}`, fix)];
  const lossy = new Set(found?.peers.filter(isLossy).map(({ underlay }) => underlay));
  const findings = peerProblems.flatMap(({ kind, host }) => {
    // The loss explains these, and has a finding of its own.
    if (lossy.has(host) && (kind === "dead" || CLOSED_PORTS.has(kind))) return [];
    // A host that answers nothing at all has a finding as a peer.
    if (kind === "dead" && found?.peers.some(({ underlay, small }) => small && underlay === host)) {
      const silence = "the host is reachable, but does not answer on port 7946";
      return [warn(`gossip ${host}`, silence, `start its daemon, or ${OPEN_GOSSIP}`, GOSSIP_PORTS)];
    }
    const known = GOSSIP_FIXES[kind];
    return known === undefined ? [] : [fail(`gossip ${host}`, ...known)];
  });
  const hasDead = peerProblems.some(({ kind }) => kind === "dead");
  const nodes = hasDead ? "the nodes that answer" : "all nodes";
  return findings.length > 0 ? findings : [ok("gossip", `works with ${nodes}`)];
}

function mesh(found: MeshFacts, facts: HostFacts): Finding[] {
  const { hostRoutes, canPing, gossip: gossipFacts, member } = facts;
  const oneWay = (gossipFacts?.peerProblems ?? []).filter(({ kind }) => kind === "oneway");
  const probed = new Set(
    facts.ways?.flatMap((way) => (way.reached === "nothing" ? [] : way.underlay)),
  );
  const senders = new Set(oneWay.map(({ host }) => host));
  return [
    ...drift(found),
    ...translation(found, member),
    ...placeless(found),
    ...overlap(found, hostRoutes),
    ...(canPing
      ? present(found, member?.address).map((one) =>
          !one.small && !one.underlaySmall && probed.has(one.underlay)
            ? withoutPings(one)
            : peer(one, found, senders.has(one.underlay)),
        )
      : []),
  ];
}

/** Leaves out old entries of hosts that joined again. Such an entry stays until `docker node rm`, with the address of its host. */
function present({ peers, local }: MeshFacts, advertised = local): readonly PeerFacts[] {
  const reached = new Set(peers.filter(({ small }) => small).map(({ underlay }) => underlay));
  return peers.filter(
    ({ small, underlay }) =>
      small || (![local, advertised].includes(underlay) && !reached.has(underlay)),
  );
}

const NEW_ADDRESS = "run 'weft reconnect' with the new --advertise-addr or --data-path-addr";

function drift({ hasTable, tunnelUp, tunnelMTU, uplinkMTU, local }: MeshFacts): Finding[] {
  const fix = REPAIRED_BY_DAEMON;
  const findings = hasTable ? [] : [fail("kernel state", `table ${TABLE} is missing`, fix)];
  if (!tunnelUp) findings.push(fail("kernel state", `${LINK} is down`, fix));
  if (uplinkMTU === undefined) {
    findings.push(
      fail(
        "address",
        `no link of this host has ${local}, the address that the other nodes use for it`,
        `restore the address. Otherwise, ${NEW_ADDRESS}`,
      ),
    );
  } else if (tunnelMTU > uplinkMTU - vxlanOverhead(local)) {
    findings.push(
      fail(
        "kernel state",
        `${LINK} has MTU ${tunnelMTU}, too much for the ${uplinkMTU} of the routes to the other nodes`,
        fix,
      ),
    );
  }
  return findings.length > 0 ? findings : [ok("kernel state", "tables and tunnel exist")];
}

/** A node whose address is on none of its host's links is behind NAT, or has a wrong address. */
function translation(found: MeshFacts, member: MemberFacts | undefined): Finding[] {
  const { address: advertised = "" } = member ?? {};
  const { addresses, local, uplinkMTU, tunnelPort } = found;
  if (advertised === "" || addresses.includes(advertised) || uplinkMTU === undefined) return [];
  const absent = `no link of this host has ${advertised}, the address that the other nodes use for it`;
  const peers = present(found, advertised);
  if (peers.length === 0 || peers.some(({ small }) => small)) {
    return [ok("address", `${absent}: behind NAT, the tunnels send from ${local}`)];
  }
  return [
    fail(
      "address",
      `${absent}, and no node answers through the tunnel`,
      `behind NAT, forward ${tunnelPort}/udp from ${advertised} to ${local}, and let this host's packets leave from ${advertised}. If the address is mistyped or has changed, ${NEW_ADDRESS}`,
    ),
  ];
}

function placeless({ placeless: found }: MeshFacts): Finding[] {
  return found.map((port) =>
    warn(
      "ports",
      `published port ${port} is answered at none of this host's addresses: the host has no address in the networks and interfaces that the label weft.publish.address or --publish-default-address names`,
      "nothing, if this is intended; otherwise name an interface (ip -br address) or a network of this host",
    ),
  );
}

function overlap({ subnets }: MeshFacts, hostRoutes: readonly string[]): Finding[] {
  return subnets.flatMap((subnet) => {
    const route = hostRoutes.find((one) => subnetsOverlap(one, subnet));
    if (route === undefined) return [];
    return warn(
      "networks",
      `this host has a route to ${route}, which overlaps with the mesh's ${subnet}`,
      "give that network (a Docker bridge, a VPN) another subnet",
    );
  });
}

/** Only for a host that ignores pings outside of the tunnel too. With flow offload, probes may pass a closed tunnel. */
function withoutPings({ underlay }: PeerFacts): Finding {
  return warn(
    `peer ${underlay}`,
    "the host answers probes, but a firewall drops the pings with which Weft tests the tunnel",
    `accept ICMP from ${LINK} in the firewalls of both hosts`,
  );
}

function isLossy({ small, lostPercent }: PeerFacts): boolean {
  return small && lostPercent >= LOSSY_PERCENT;
}

/** Concludes from the answered and lost pings where packets are lost. `isReceived`: the peer's own packets arrive here. */
function peer(
  facts: PeerFacts,
  { tunnelMTU, tunnelPort, uplinkMTU = 0 }: MeshFacts,
  isReceived: boolean,
): Finding {
  const { underlay, overlay, underlaySmall, underlayFull, small, full } = facts;
  const about = `peer ${underlay}`;
  if (isLossy(facts)) {
    return fail(
      about,
      `the network loses packets: ${facts.lostPercent} % of the pings through the tunnel got no answer`,
      "look for errors and drops on both hosts (ip -s link, dmesg), and check the cable, switch or VPN between them",
    );
  }
  if (small && full) return ok(about, `full-size packets pass through the tunnel (${overlay})`);
  if (small) {
    const where = underlayFull ? "in the tunnel" : "on the way, without an error message";
    return fail(
      about,
      `an MTU black hole: small packets pass, those of ${tunnelMTU} bytes in the tunnel (${uplinkMTU} outside) are lost ${where}`,
      "set the MTU of the uplink or of the route to what the path allows (ip link set DEV mtu 1400, on all nodes; Weft follows), or repair the switch or VPN between the hosts",
    );
  }
  if (underlaySmall && isReceived) {
    return fail(
      about,
      `the host answers, but the tunnel works only from it to this host and not back: ${tunnelPort}/udp is closed on the way there, or the routes are asymmetric`,
      `open ${tunnelPort}/udp in its firewall; ${UNTRACKED}. Compare the routes of both hosts (ip route get), and look for what drops packets (rp_filter, a firewall between them)`,
      [`${tunnelPort}/udp`],
    );
  }
  if (underlaySmall) {
    return fail(
      about,
      `the host answers, but the tunnel to it does not: ${tunnelPort}/udp is closed on the way, or Weft does not run there`,
      `open ${tunnelPort}/udp in the firewalls of both hosts (${commandLine("ufw", "allow", "from", underlay, "to", "any", "port", tunnelPort, "proto", "udp")}); ${UNTRACKED}`,
      [`${tunnelPort}/udp`],
    );
  }
  return fail(
    about,
    "the host does not answer",
    "check that it is up, and the network between the hosts",
  );
}
