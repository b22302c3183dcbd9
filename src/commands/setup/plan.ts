/**
 * Decides what `weft setup` does. Pure. No record of an earlier run exists, so the steps have an order in which the
 * hosts' own state shows what is left.
 */
import { hostOf } from "../../base/net/host-port.ts";
import { addressFor, likelyAddressOf, uplinksOf } from "./advertised-address.ts";
import { type EncryptionChoice, planEncryption } from "./encryption-plan.ts";
import { areNeighbours, compareVersions, type Package, releaseOf } from "./packages.ts";
import type { ClusterNode, Survey } from "./survey.ts";

export type Role = "manager" | "worker";

/** `install` is for a new host, and `upgrade` for a member. Both only start the daemon anew if the host has the package. */
export type Step = { readonly host: Survey } & (
  | { readonly kind: "install" | "upgrade"; readonly target: Package }
  | { readonly kind: "init"; readonly address: string }
  | { readonly kind: "join"; readonly address: string; readonly role: Role }
  | { readonly kind: "encryption"; readonly choice: EncryptionChoice }
  | { readonly kind: "socket" | "unlock" | "wait" | "backup" | "promote" }
);

export interface Plan {
  /** The host that gets the commands for the cluster. */
  readonly manager: Survey;
  readonly steps: readonly Step[];
  readonly remarks: readonly string[];
}

export interface Wishes {
  /** Of one release, the newest first. */
  readonly packages: readonly Package[];
  /** An address or interface by destination. */
  readonly advertised: ReadonlyMap<string, string>;
  readonly encryption?: EncryptionChoice;
  /** The user's command with these further options, for pasting. */
  readonly commandWith: (options: readonly string[]) => string;
}

/** A host with the package that it should have. */
type Target = Survey & { readonly target: Package };

const MANAGERS = 3;

export function planSetup(
  surveys: readonly Survey[],
  wishes: Wishes,
): Plan | { readonly refusals: readonly string[] } {
  const packageOf = ({ format, processor }: Survey) =>
    wishes.packages.find((each) => each.format === format && each.processor === processor);
  const unfit = surveys.flatMap((host) => about(host, hostRefusal(host, packageOf(host), surveys)));
  const hosts = surveys.flatMap((host): Target[] => {
    const target = packageOf(host);
    return target === undefined ? [] : [{ ...host, target }];
  });
  const members = hosts.filter(isMember);
  const managers = members.filter(({ managerAddr, nodes }) => managerAddr && nodes.length > 0);
  const manager =
    managers.find(({ installation }) => installation === "complete") ?? managers[0] ?? hosts[0];
  if (unfit.length > 0 || manager === undefined) return { refusals: unfit };
  if (members.length > 0 && managers.length === 0)
    return { refusals: members.flatMap((host) => about(host, withoutManager(host))) };

  const { founding, joins } = growth(hosts, manager, wishes);
  const encryption = planEncryption({
    asked: wishes.encryption,
    manager,
    isNewCluster: founding.length > 0 || (joins.length > 0 && isUnused(manager)),
    addresses: addressesOf({ manager, steps: [...founding, ...joins] }),
    hosts,
  });
  const { choice } = encryption;
  const steps: readonly Step[] = [
    ...hosts.filter((host) => !isMember(host)).flatMap(preparation),
    ...upgrade(members, manager),
    ...founding,
    ...(choice === undefined ? [] : [{ kind: "encryption", host: manager, choice } as const]),
    ...joins,
  ];
  const refusals = [
    ...hosts.flatMap((host) => about(host, membershipRefusal(host, manager))),
    ...releaseRefusals(manager),
    ...addressRefusals(steps, manager, wishes),
    ...(encryption.refusals ?? []),
    ...quorumRefusals(steps, manager),
  ];
  return refusals.length > 0
    ? { refusals }
    : {
        manager,
        steps,
        remarks: [...remarks(hosts, manager, steps), ...(encryption.remarks ?? [])],
      };
}

/** The addresses of the present and the future nodes. */
export function addressesOf({ manager, steps }: Omit<Plan, "remarks">): readonly string[] {
  const all = [...manager.nodes, ...steps].flatMap(
    (each) => ("address" in each && each.address) || [],
  );
  return [...new Set(all)];
}

/** As after a run that was interrupted before the first join. */
function isUnused({ nodes, hasServices }: Survey): boolean {
  return nodes.length === 1 && !hasServices;
}

/** The socket is switched before the host joins. A member keeps its operator's choice. */
function preparation(host: Target): readonly Step[] {
  const steps: Step[] =
    isCurrent(host) && host.state !== "" ? [] : [{ kind: "install", host, target: host.target }];
  return host.isSocketSwitched ? steps : [...steps, { kind: "socket", host }];
}

/** Ill hosts come first, and then interrupted ones. The leader is the last of the managers, so that one election is enough. */
function upgrade(members: readonly Target[], manager: Survey): readonly Step[] {
  const rank = (host: Target) => {
    const node = nodeOf(host, manager);
    if (!isHealthy(node) || host.state === "") return 0;
    if (host.installation !== "complete" || host.isDaemonStale) return 1;
    return node?.isManager ? 2 + Number(node.isLeader) : 4;
  };
  const recovery = members.flatMap((host): Step[] => {
    if (host.state === "locked") return [{ kind: "unlock", host }];
    return isCurrent(host) && !isHealthy(nodeOf(host, manager)) ? [{ kind: "wait", host }] : [];
  });
  const upgrades = members
    .filter((host) => !isCurrent(host))
    .sort((a, b) => rank(a) - rank(b))
    .map((host): Step => ({ kind: "upgrade", host, target: host.target }));
  return upgrades.length === 0
    ? recovery
    : [...recovery, { kind: "backup", host: manager }, ...upgrades];
}

/**
 * The second host joins as a worker, the third as a manager, and then the second is promoted. So a failed join does not
 * leave two managers, and an interruption does not leave one manager with two workers, which an operator may have chosen.
 */
function growth(
  hosts: readonly Target[],
  manager: Target,
  wishes: Wishes,
): { readonly founding: readonly Step[]; readonly joins: readonly Step[] } {
  const addressOf = (host: Survey) =>
    addressFor(host, {
      asked: wishes.advertised.get(host.destination),
      manager: isMember(manager) ? hostOf(manager.managerAddr) : undefined,
      others: hosts.filter((other) => other !== host),
    }) ?? "";
  const join = (host: Survey, role: Role): Step => ({
    kind: "join",
    host,
    role,
    address: addressOf(host),
  });
  const founding: readonly Step[] = isMember(manager)
    ? []
    : [{ kind: "init", host: manager, address: addressOf(manager) }];

  const joins: Step[] = [];
  const joining = hosts.filter((host) => host !== manager && !isMember(host));
  const chosen = furtherManagers(hosts, manager, joining);
  const last = chosen.findLast((host) => !isMember(host));
  for (const host of chosen)
    if (!isMember(host)) joins.push(join(host, host === last ? "manager" : "worker"));
  for (const host of chosen) if (host !== last) joins.push({ kind: "promote", host });
  for (const host of joining) if (!chosen.includes(host)) joins.push(join(host, "worker"));
  return { founding, joins };
}

/** A cluster gets three managers when it grows to three nodes, or if it has two managers. */
function furtherManagers(
  hosts: readonly Survey[],
  manager: Survey,
  joining: readonly Survey[],
): readonly Survey[] {
  // A failed join leaves a node that has never reported its name.
  const nodes = manager.nodes.filter(
    ({ id, hostname }) => hostname !== id || hosts.some(({ nodeID }) => nodeID === id),
  );
  const missing = MANAGERS - Math.max(1, nodes.filter(({ isManager }) => isManager).length);
  if (missing <= 0 || (missing > 1 && nodes.length >= MANAGERS)) return [];
  const candidates = [
    ...hosts.filter((host) => nodeOf(host, manager)?.isManager === false),
    ...joining,
  ];
  return candidates.length < missing ? [] : candidates.slice(0, missing);
}

function hostRefusal(
  host: Survey,
  target: Package | undefined,
  all: readonly Survey[],
): string | undefined {
  const { format, version, hostname } = host;
  const first = all.find((other) => other.hostname === hostname) ?? host;
  if (first !== host)
    return `${first.destination} has the host name ${hostname} too. Name each host once, or rename one with 'hostnamectl set-hostname'`;
  if (host.engine === "swarm")
    return "its Docker Engine is in swarm mode. 'weft import' moves that swarm to Weft";
  if (format === "") return "it needs systemd, and apt or dnf. Install Weft there by hand";
  if (host.engine === "foreign" && host.installation === "none")
    return "its Docker Engine is none of the packages docker.io, docker-ce and moby-engine, so Weft's package would install a second one. Replace that Engine with one of them. 'snap remove docker' also deletes its volumes, so save them first";
  if (host.installation === "foreign")
    return "its Weft is from a tarball, npm or a clone. Install the package there by hand once";
  if (target === undefined)
    return `--package has no ${format} of its newest release for ${host.processor}. 'make ${format}' builds one for amd64 and arm64`;
  if (format === "rpm" && host.engine === "missing")
    return "it has no Docker Engine. Install docker-ce from Docker's repository";
  if (compareVersions(version, target.version) > 0)
    return `it has Weft ${version}, which is newer than the package's ${target.version}. Use a newer package, or go back by hand`;
  if (isMember(host) && version !== "" && !areNeighbours(version, target.version))
    return skippedRelease(version, target);
  return undefined;
}

const NO_DAEMON =
  "its daemon does not answer. See 'journalctl -u weft', and run 'systemctl start weft'";

function withoutManager({ state, nodes }: Survey): string {
  if (state === "") return NO_DAEMON;
  if (state === "locked") return "it is locked. Run 'docker swarm unlock' there";
  if (nodes.length === 0) return "it reaches no leader of its cluster. Run 'weft doctor' there";
  return `it is a worker. Also name one of its managers: ${namesOf(nodes.filter(({ isManager }) => isManager))}`;
}

function membershipRefusal(host: Target, manager: Survey): string | undefined {
  if (!isMember(host)) {
    // A host may join again under the name of its earlier node.
    const isTaken = manager.nodes.some((node) => node.isReady && node.hostname === host.hostname);
    return isTaken
      ? `a node has the host name ${host.hostname} too. Rename this host with 'hostnamectl set-hostname'`
      : undefined;
  }
  // A restored backup has the nodes of its original, and only the leader differs.
  const leader = host.nodes.find(({ isLeader }) => isLeader);
  const isForeign =
    leader !== undefined &&
    !manager.nodes.some(({ id, isManager }) => isManager && id === leader.id);
  if (isForeign || nodeOf(host, manager) === undefined)
    return `it is in another cluster than ${manager.destination}. Name the hosts of one cluster`;
  // Its operator may have stopped it for a reason.
  return host.state === "" && host.installation === "complete" ? NO_DAEMON : undefined;
}

/** Covers the nodes that the user has not named. */
function releaseRefusals({ nodes, target }: Target): readonly string[] {
  return nodes
    .filter(
      ({ isReady, version }) =>
        isReady && version !== "" && !areNeighbours(version, target.version),
    )
    .map(({ hostname, version }) => `node ${hostname}: ${skippedRelease(version, target)}`);
}

function skippedRelease(version: string, target: Package): string {
  return `it has Weft ${releaseOf(version)}, which does not work with ${releaseOf(target.version)}. Upgrade all nodes to each release in turn. Or install ${releaseOf(target.version)} on all of them by hand, and reboot each`;
}

function addressRefusals(
  steps: readonly Step[],
  { nodes }: Survey,
  { commandWith }: Wishes,
): readonly string[] {
  const taken = new Set(nodes.filter(({ isReady }) => isReady).map(({ address }) => address));
  const refused = steps.flatMap((step) => {
    if (!("address" in step)) return [];
    const { host, address } = step;
    const hasOwnAddress = address !== "" && !taken.has(address);
    taken.add(address);
    return hasOwnAddress ? [] : [{ host, address }];
  });
  if (refused.length === 0) return [];
  const problems = refused.flatMap(({ host, address }) => {
    const found = uplinksOf(host).map(({ link, cidr }) => `${cidr} on ${link}`);
    return about(
      host,
      address === ""
        ? `its address for the cluster is not clear (it has ${found.join(", ") || "none"})`
        : `another node has the address ${address} too`,
    );
  });
  const options = refused.flatMap(({ host, address }) => [
    "--advertise-addr",
    `${host.destination}=${likelyAddressOf(host, address) ?? "ADDRESS"}`,
  ]);
  return [
    ...problems,
    "Name the addresses at which the hosts reach each other, for example:",
    `  ${commandWith(options)}`,
  ];
}

function quorumRefusals(steps: readonly Step[], manager: Survey): readonly string[] {
  let { nodes } = manager;
  for (const { kind, host } of steps) {
    const problem = kind === "upgrade" ? quorumProblem(nodes, host.nodeID) : undefined;
    if (problem !== undefined) return about(host, problem);
    // A step ends only when its host is healthy.
    nodes = nodes.map((node) => (node.id === host.nodeID ? { ...node, isReachable: true } : node));
  }
  return [];
}

/** Why this node's daemon must not restart. With one or two managers, a short pause cannot be avoided. */
export function quorumProblem(nodes: readonly ClusterNode[], nodeID: string): string | undefined {
  const managers = nodes.filter(({ isManager }) => isManager);
  const remaining = managers.filter(({ id, isReachable }) => isReachable && id !== nodeID);
  if (managers.length < MANAGERS || remaining.length > managers.length / 2) return undefined;
  const lost = namesOf(managers.filter(({ isReachable }) => !isReachable));
  return `its upgrade would cost the managers their quorum. First bring back ${lost}, or use 'docker node demote'`;
}

function remarks(
  hosts: readonly Survey[],
  manager: Survey,
  steps: readonly Step[],
): readonly string[] {
  const unnamed = manager.nodes.filter(
    ({ id, hostname }) => hostname !== id && !hosts.some(({ nodeID }) => nodeID === id),
  );
  const lines =
    unnamed.length === 0 ? [] : [`The cluster's other nodes stay as they are: ${namesOf(unnamed)}`];
  if (manager.hasAutolock && steps.some(({ kind }) => kind === "upgrade"))
    lines.push(
      "Each manager is unlocked after its restart. Keep the unlock key at hand, in case of an interruption",
    );
  return lines;
}

export function isHealthy(node: ClusterNode | undefined): boolean {
  return node !== undefined && node.isReady && (node.isReachable || !node.isManager);
}

export function hasPackage({ installation, version }: Survey, target: Package): boolean {
  return installation === "complete" && version === target.version;
}

function isCurrent(host: Target): boolean {
  return hasPackage(host, host.target) && !host.isDaemonStale;
}

function isMember({ nodeID, state }: Survey): boolean {
  return nodeID !== "" || state === "locked";
}

function nodeOf({ nodeID }: Survey, { nodes }: Survey): ClusterNode | undefined {
  return nodes.find(({ id }) => id === nodeID);
}

function namesOf(nodes: readonly ClusterNode[]): string {
  return nodes.map(({ hostname }) => hostname).join(", ");
}

function about({ destination }: Survey, problem: string | undefined): readonly string[] {
  return problem === undefined ? [] : [`${destination}: ${problem}`];
}
