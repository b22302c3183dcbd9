import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { problemsBeforeMove } from "../import/host-checks.ts";
import { findingsOf } from "./checks.ts";
import type { HostFacts, MeshFacts, PeerFacts } from "./facts.ts";
import { exitCodeOf, renderFindings } from "./finding.ts";

const peer: PeerFacts = {
  underlay: "192.168.99.101",
  overlay: "10.255.0.3",
  underlaySmall: true,
  underlayFull: true,
  small: true,
  full: true,
  lostPercent: 0,
};

const mesh: MeshFacts = {
  subnets: ["10.255.0.0/16", "fd5a:9c3e:71b2::/64"],
  local: "192.168.99.100",
  addresses: ["192.168.99.100"],
  tunnelMTU: 1450,
  tunnelPort: 4789,
  uplinkMTU: 1500,
  tunnelUp: true,
  isEncrypted: false,
  changedPortSenders: [],
  hasTable: true,
  placeless: [],
  peers: [peer],
};

const KERNEL = { problems: [], minorEffects: [], offloadProblem: undefined };

const well: HostFacts = {
  isRoot: true,
  release: "6.1.0",
  kernel: KERNEL,
  socket: { path: "/var/run/docker.sock", api: "cluster" },
  usesDnf: false,
  missingTools: [],
  canPing: true,
  isClockKept: true,
  connections: { count: 100, max: 262_144 },
  forwarding: true,
  hasDefaultRoute: true,
  hostRoutes: ["172.17.0.0/16", "192.168.99.0/24"],
  hostAddresses: ["172.17.0.1", "192.168.99.100"],
  takenPorts: [],
  engine: { version: "20.10.24", swarm: "inactive" },
  member: { state: "active", isManager: false, error: "", managers: ["192.168.99.101:2377"] },
  conflictingPorts: [],
  unservedPorts: [],
  managers: [{ addr: "192.168.99.101:2377", skewMs: 10 }],
  nodes: [{ hostname: "n1", state: "ready", message: "", isManager: true }],
  etcdProblem: "",
  isEtcdNamed: false,
  mesh,
  gossip: { problem: "", peerProblems: [] },
  encryption: undefined,
  proxy: { program: { kind: "found", path: "/usr/sbin/haproxy", version: "3.0", changedAtMs: 0 } },
  firewallLacks: [],
  firewallProblems: [],
};

const fresh: HostFacts = {
  ...well,
  forwarding: false,
  member: { state: "inactive", isManager: false, error: "", managers: [] },
  conflictingPorts: undefined,
  managers: [],
  nodes: [],
  mesh: undefined,
  gossip: undefined,
  firewallLacks: ["DOCKER-USER lacks -i weft0"],
};

const withPeer = (overrides: Partial<PeerFacts>): HostFacts => ({
  ...well,
  mesh: { ...mesh, peers: [{ ...peer, ...overrides }] },
});

it("shows a manager's own warnings with their fixes", () => {
  const warnings = [{ problem: "many elections", fix: "wait longer" }];
  const member = { state: "active", isManager: true, error: "", managers: [], warnings };
  const nodes = [{ hostname: "n1", state: "unknown", message: "many elections", isManager: true }];
  const shown = renderFindings(findingsOf({ ...well, member, nodes }));
  assert.doesNotMatch(shown, /node n1/);
  assert.match(shown, /^warn +managers +many elections\n +→ wait longer$/m);
});

it("fails for a setting of the Engine that cannot work", () => {
  const info = { SecurityOptions: ["name=rootless"] };
  const findings = findingsOf({ ...well, engine: { version: "28.5.2", swarm: "inactive", info } });
  assert.match(renderFindings(findings), /^fail +Engine +the Engine is rootless/m);
});

/** The old entry of a host that has joined again. */
it("a host in a Docker Swarm is ready to move if nothing else is wrong", () => {
  const engine = { version: "20.10.24", swarm: "active" };
  const old = { ...fresh, engine, takenPorts: ["2377/tcp", "4789/udp", "7946/udp", "7946/tcp"] };
  assert.ok(findingsOf(old).some(({ level }) => level === "fail"));
  assert.deepEqual(problemsBeforeMove(old), []);
  const [problem] = problemsBeforeMove({ ...old, kernel: { ...KERNEL, problems: ["refused"] } });
  assert.match(problem?.found ?? "", /the mesh does not work .*refused/);
});

it("a user without root gets no advice about programs that only look stopped", () => {
  const unread = { isRoot: false, kernel: undefined, engine: undefined, member: undefined };
  const findings = findingsOf({ ...well, ...unread, takenPorts: ["2377/tcp"] });
  assert.deepEqual(
    findings.map(({ level, found }) => `${level} ${found}`),
    ["fail not root"],
  );
});

it("the doctor names the program that answers at the Engine's usual socket", () => {
  const reportedOf = (api: "cluster" | "engine") =>
    renderFindings(findingsOf({ ...well, socket: { ...well.socket, api } }));
  assert.match(reportedOf("cluster"), /Weft answers at \/var\/run\/docker\.sock/);
  assert.match(reportedOf("engine"), /Docker Engine answers at \/var\/run\/docker\.sock, not Weft/);
});

it("only an empty Docker Swarm may be left", () => {
  const reportedOf = (isSwarmEmpty: boolean) =>
    renderFindings(
      findingsOf({ ...fresh, engine: { version: "28.5.2", swarm: "active", isSwarmEmpty } }),
    );
  assert.match(reportedOf(true), /'docker swarm leave --force' to end it/);
  assert.match(reportedOf(false), /Do not run 'docker swarm leave'/);
});

const silent: PeerFacts = { ...peer, overlay: "10.255.0.9", small: false, full: false };

const PROBLEMS: readonly (readonly [string, HostFacts, "warn" | "fail", RegExp])[] = [
  [
    "a kernel without WireGuard, in a cluster with an encrypted network",
    { ...well, encryption: { problem: "has no WireGuard in its kernel", silent: [], keyless: [] } },
    "warn",
    /this host has no WireGuard in its kernel: it runs no task of an encrypted network/,
  ],
  [
    "a node that does not answer through WireGuard",
    { ...well, encryption: { problem: "", silent: ["192.168.99.101"], keyless: [] } },
    "fail",
    /packets of encrypted networks to it are lost/,
  ],
  [
    "an old Engine",
    { ...fresh, engine: { version: "19.03.15", swarm: "inactive" } },
    "fail",
    /Docker 19\.03\.15 is older than 20\.10/,
  ],
  [
    "an Engine that can crash with a plugin",
    { ...fresh, engine: { version: "29.0.2+dfsg1", swarm: "inactive" } },
    "warn",
    /can crash with a network plugin/,
  ],
  [
    "a clock that is not synchronized",
    { ...fresh, isClockKept: false },
    "warn",
    /not synchronized/,
  ],
  [
    "a full table of connections",
    { ...well, connections: { count: 262_144, max: 262_144 } },
    "fail",
    /limit of 262144 connections: the kernel drops new ones/,
  ],
  [
    "a port whose interface the host has not",
    { ...well, mesh: { ...mesh, placeless: ["8080/tcp"] } },
    "warn",
    /8080\/tcp is answered at none of this host's addresses/,
  ],
  [
    "a kernel that refuses the mesh",
    { ...fresh, kernel: { ...KERNEL, problems: ["nft refused"] } },
    "fail",
    /the mesh does not work on Linux 6\.1\.0: nft refused/,
  ],
  [
    "a kernel without flow offload",
    { ...well, kernel: { ...KERNEL, offloadProblem: "Error" } },
    "warn",
    /lacks flow offload/,
  ],
  [
    "a refused rule that the mesh works without",
    { ...well, kernel: { ...KERNEL, minorEffects: ["clients retransmit"] } },
    "warn",
    /refuses a rule .*clients retransmit/,
  ],
  ["a member without a mesh", { ...well, mesh: undefined }, "fail", /has no weft0/],
  ["a missing tool", { ...fresh, missingTools: ["nsenter"] }, "fail", /not found: nsenter/],
  [
    "a closed UDP port",
    { ...well, gossip: { problem: "", peerProblems: [{ kind: "udp", host: "192.168.99.101" }] } },
    "fail",
    /101 7946\/udp is closed$/,
  ],
  [
    "a node that answers through the tunnel, but not on port 7946",
    { ...well, gossip: { problem: "", peerProblems: [{ kind: "dead", host: peer.underlay }] } },
    "warn",
    /does not answer on port 7946/,
  ],
  [
    "a key that others do not have",
    { ...well, gossip: { problem: "", peerProblems: [{ kind: "key", host: "192.168.99.101" }] } },
    "fail",
    /encrypted with a key/,
  ],
  [
    "a tunnel that is open one way",
    {
      ...withPeer({ small: false, full: false }),
      gossip: { problem: "", peerProblems: [{ kind: "oneway", host: "192.168.99.101" }] },
    },
    "fail",
    /from it to this host and not back: 4789\/udp is closed on the way there, or the routes are asym/,
  ],
  [
    "broken checksum offload",
    {
      ...well,
      gossip: { problem: "", peerProblems: [{ kind: "checksum", host: "192.168.99.101" }] },
    },
    "fail",
    /wrong checksums: pings pass, TCP and UDP do not/,
  ],
  [
    "no gossip",
    { ...well, gossip: { problem: "the port is taken", peerProblems: [] } },
    "fail",
    /does not gossip: the port is taken/,
  ],
  ["a taken gossip port", { ...fresh, takenPorts: ["7946/udp"] }, "fail", /could not gossip/],
  ["an Engine that is down", { ...fresh, engine: undefined }, "fail", /does not answer/],
  [
    "an Engine in swarm mode",
    { ...fresh, engine: { version: "20", swarm: "active" } },
    "fail",
    /swarm mode itself/,
  ],
  ["no daemon", { ...fresh, member: undefined }, "warn", /no weft daemon/],
  ["a taken manager's port", { ...fresh, takenPorts: ["2377/tcp"] }, "fail", /cannot be a manager/],
  ["a taken tunnel's port", { ...fresh, takenPorts: ["4789/udp"] }, "warn", /another tunnel/],
  [
    "a published port that is busy",
    { ...well, conflictingPorts: [{ ports: "port 22/tcp", reason: "address already in use" }] },
    "warn",
    /port 22\/tcp is not answered.*address already in use/,
  ],
  [
    "a published SCTP port without SCTP",
    { ...well, unservedPorts: ["3868/sctp"] },
    "warn",
    /kernel has no SCTP: tasks here cannot serve 3868\/sctp/,
  ],
  ["no keeper", { ...well, conflictingPorts: undefined }, "fail", /keeper does not answer/],
  ["forwarding that is off", { ...well, forwarding: false }, "fail", /ip_forward is 0/],
  [
    "no default route",
    { ...well, hasDefaultRoute: false },
    "warn",
    /no default route.* at this host/,
  ],
  ["a closed firewall", { ...well, firewallLacks: ["DOCKER-USER lacks x"] }, "fail", /lacks x/],
  [
    "a firewall that drops",
    { ...fresh, firewallProblems: [{ kind: "forwarding" }] },
    "fail",
    /drops forwarded/,
  ],
  [
    "a manager that is away",
    { ...well, managers: [{ addr: "1.2.3.4:2377", error: "ECONNREFUSED" }] },
    "fail",
    /1\.2\.3\.4:2377.*ECONNREFUSED/,
  ],
  [
    "a clock that is off",
    { ...well, managers: [{ addr: "1.2.3.4:2377", skewMs: -120_000 }] },
    "warn",
    /-120 s off/,
  ],
  [
    "a clock that is far off",
    { ...well, managers: [{ addr: "1.2.3.4:2377", skewMs: 90_000_000 }] },
    "fail",
    /90000 s off/,
  ],
  [
    "what managers say of a node",
    {
      ...well,
      nodes: [
        { hostname: "n3", state: "ready", message: "its address is n2's too", isManager: false },
      ],
    },
    "warn",
    /its address is n2's too/,
  ],
  [
    "a node that is down",
    { ...well, nodes: [{ hostname: "n3", state: "down", message: "", isManager: false }] },
    "warn",
    /it is down/,
  ],
  [
    "a missing table",
    { ...well, mesh: { ...mesh, hasTable: false } },
    "fail",
    /table inet weft is missing/,
  ],
  [
    "a tunnel that is down",
    { ...well, mesh: { ...mesh, tunnelUp: false } },
    "fail",
    /weft0 is down/,
  ],
  [
    "an address that is gone",
    { ...well, mesh: { ...mesh, uplinkMTU: undefined } },
    "fail",
    /no link of this host has 192\.168\.99\.100/,
  ],
  [
    "too large a tunnel",
    { ...well, mesh: { ...mesh, uplinkMTU: 1400 } },
    "fail",
    /MTU 1450, too much/,
  ],
  [
    "an overlapping bridge",
    { ...well, hostRoutes: ["10.255.8.0/24"] },
    "warn",
    /10\.255\.8\.0\/24, which overlaps with the mesh's 10\.255\.0\.0\/16/,
  ],
  [
    "an overlapping VPN of IPv6",
    { ...well, hostRoutes: ["fd00:1::/64", "fd5a:9c3e::/32"] },
    "warn",
    /fd5a:9c3e::\/32, which overlaps with the mesh's fd5a:9c3e:71b2::\/64/,
  ],
  [
    "an overlay network within the LAN",
    { ...well, overlaySubnets: [{ network: "back", subnet: "192.168.99.0/26" }] },
    "warn",
    /network back overlaps the host's route to 192\.168\.99\.0\/24/,
  ],
  [
    "an overlay network beside the host's subnet in a cloud",
    {
      ...well,
      hostAddresses: ["10.0.101.10"],
      overlaySubnets: [
        { network: "shop", subnet: "10.0.1.0/24" },
        { network: "far", subnet: "10.1.0.0/24" },
      ],
    },
    "warn",
    /10\.0\.1\.0\/24 of the network shop lies in 10\.0\.0\.0\/16, like this host/,
  ],
  ["an MTU black hole", withPeer({ full: false, underlayFull: false }), "fail", /MTU black hole/],
  ["a lossy link", withPeer({ lostPercent: 35 }), "fail", /loses packets: 35 % of the pings/],
  ["a closed tunnel", withPeer({ full: false, small: false }), "fail", /4789\/udp is closed/],
  [
    "a peer that is down",
    withPeer({ full: false, small: false, underlaySmall: false, underlayFull: false }),
    "fail",
    /host does not answer/,
  ],
];

describe("weft doctor", () => {
  it("names the reboot on a host that an old release still runs on", () => {
    const findings = findingsOf({ ...well, member: undefined, hasOldKeeper: true });
    assert.match(renderFindings(findings), /before 0\.9\.0.*reboot/s);
    assert.equal(exitCodeOf(findings), 1);
  });

  it("does not report the ports of a member that its managers refuse", () => {
    const member = {
      isManager: false,
      managers: [],
      state: "error",
      error: "its certificate expired",
    };
    const findings = findingsOf({ ...well, member, takenPorts: ["7946/udp", "7946/tcp"] });
    const failures = findings.filter(({ level }) => level === "fail");
    assert.deepEqual(
      failures.map(({ about }) => about),
      ["member"],
    );
  });

  for (const [name, facts] of [
    ["a member that is well", well],
    ["a host whose Engine is new", { ...fresh, engine: { version: "29.0.3", swarm: "inactive" } }],
    [
      "a host whose Engine is oddly numbered",
      { ...fresh, engine: { version: "dev", swarm: "inactive" } },
    ],
    ["a host of whose clock nobody knows", { ...fresh, isClockKept: undefined }],
    ["a host that is ready to join", fresh],
    [
      "hosts that have joined anew",
      { ...well, mesh: { ...mesh, peers: [peer, silent, { ...silent, underlay: mesh.local }] } },
    ],
  ] as const) {
    it(`finds no problem with ${name}`, () => {
      const findings = findingsOf(facts);
      assert.deepEqual([...new Set(findings.map(({ level }) => level))], ["ok"]);
      assert.equal(exitCodeOf(findings), 0);
    });
  }
  for (const [name, facts, level, reported] of PROBLEMS) {
    it(`reports only ${name}, with a fix`, () => {
      const findings = findingsOf(facts).filter((one) => one.level !== "ok");
      assert.deepEqual(
        findings.map((one) => one.level),
        [level],
      );
      assert.match(`${findings[0]?.about} ${findings[0]?.found}`, reported);
      assert.ok((findings[0]?.cure ?? "").length > 10);
      assert.equal(exitCodeOf(findings), level === "fail" ? 1 : 0);
    });
  }
  it("never advises a node to leave for a new address", () => {
    const moved = { ...well, mesh: { ...mesh, uplinkMTU: undefined } };
    const member = { state: "active", isManager: true, error: "", managers: [] };
    const cureOf = (facts: HostFacts) =>
      findingsOf(facts).find(({ about }) => about === "address")?.cure ?? "";
    for (const facts of [moved, { ...moved, member }]) {
      assert.match(cureOf(facts), /run 'weft reconnect' with the new --advertise-addr/);
    }
  });
  it("warns that leaving a swarm or a cluster on its last manager deletes the services", () => {
    const cureOf = (facts: HostFacts, name: string) =>
      findingsOf(facts).find(({ about }) => about === name)?.cure ?? "";
    const swarm = { ...fresh, engine: { version: "27.0.1", swarm: "active" } };
    assert.match(cureOf(swarm, "Engine"), /last manager .* deletes every service, secret/);
    assert.match(cureOf(swarm, "Engine"), /from-swarm\.md/);
    const member = { state: "error", isManager: true, error: "no quorum", managers: [] };
    assert.match(cureOf({ ...well, member }, "member"), /Do not run .* deletes every service/);
  });
  it("explains how a firewall rule with connection states must treat the tunnel", () => {
    const findings = findingsOf(withPeer({ full: false, small: false }));
    const cure = findings.find(({ level }) => level === "fail")?.cure ?? "";
    assert.match(cure, /open 4789\/udp in the firewalls of both .*'ct state \{ new, untracked \}'/);
  });

  it("names the tunnel port that the cluster uses", () => {
    const closed = { ...mesh, tunnelPort: 7789, peers: [{ ...peer, full: false, small: false }] };
    for (const peerProblems of [[], [{ kind: "oneway", host: peer.underlay }]]) {
      const findings = findingsOf({ ...well, mesh: closed, gossip: { problem: "", peerProblems } });
      const reported = JSON.stringify(findings.filter(({ level }) => level === "fail"));
      assert.match(reported, /7789\/udp is closed.*open 7789\/udp in/);
      assert.doesNotMatch(reported, /4789/);
    }
  });

  it("does not advise to visit a node that has left", () => {
    const message = "the node left the swarm";
    const nodes = [{ hostname: "n3", state: "down", message, isManager: false }];
    const { cure = "" } =
      findingsOf({ ...well, nodes }).find(({ found }) => found === message) ?? {};
    assert.match(cure, /docker node rm/);
    assert.match(cure, /volume ls' shows data there, let the host join again/);
  });
  it("prints columns, each fix below its finding, and the counts", () => {
    const text = renderFindings(findingsOf({ ...fresh, engine: undefined }));
    assert.match(text, /^fail {2}Engine {4}the Docker Engine does not answer\n +→ start it/m);
    assert.match(text, /\d ok, 0 warn, 1 fail\n$/);
  });
});

describe("several managers", () => {
  const named = (hostname: string, isManager: boolean) => ({
    hostname,
    isManager,
    state: "ready",
    message: "",
  });
  const found = (facts: Partial<HostFacts>) =>
    findingsOf({ ...well, ...facts }).filter(({ about }) => about === "managers");

  it("warns of two, and neither of one nor of three", () => {
    const three = [named("n1", true), named("n2", true), named("n3", true), named("n4", false)];
    const counts = [0, 1, 2].map((from) => found({ nodes: three.slice(from) }).length);
    assert.deepEqual(counts, [0, 1, 0]);
    const [warning] = found({ nodes: three.slice(1) });
    assert.match(warning?.found ?? "", /two managers \(n2, n3\)/);
    assert.match(warning?.cure ?? "", /docker node promote/);
  });

  it("warns of a missing etcd on managers, and wherever --etcd names one", () => {
    const etcdProblem = "this host has no etcd, which several managers need: name an etcd 3.5";
    assert.deepEqual(found({ etcdProblem }), []);
    assert.equal(found({ etcdProblem, isEtcdNamed: true }).length, 1);
    const member = { state: "active", isManager: true, error: "", managers: [] };
    const [warning] = found({ etcdProblem, member });
    assert.equal(warning?.found, "this host has no etcd, which several managers need");
    assert.equal(warning?.cure, "name an etcd 3.5");
  });
});

it("blames a rule for ICMP only if a host answers probes and no ping at all", () => {
  const ways = [{ underlay: peer.underlay, reached: "host", closedPorts: [] }] as const;
  const lost = { small: false, full: false, lostPercent: 100 };
  const shown = (underlaySmall: boolean) =>
    renderFindings(findingsOf({ ...withPeer({ ...lost, underlaySmall }), ways }));
  assert.match(shown(false), /^warn +peer .*drops the pings/m);
  assert.match(shown(true), /^fail +peer .*4789\/udp is closed/m);
});

it("a known cause of a dead encrypted tunnel is the only failure, so no firewall is blamed", () => {
  const peers = [{ ...peer, small: false, full: false, lostPercent: 100 }];
  const other = [peer.underlay];
  for (const [given, changedPortSenders, expected] of [
    [{ problem: "has no WireGuard" }, [], /no tunnel.*modprobe wireguard/],
    [{ keyless: other }, [], /no current key.*lack WireGuard/],
    [{ silent: other }, [...other, "203.0.113.9"], /router changes the source ports.*Static Port/],
  ] as const) {
    const [first, ...others] = findingsOf({
      ...well,
      mesh: { ...mesh, peers, isEncrypted: true, changedPortSenders },
      encryption: { problem: "", silent: [], keyless: [], ...given },
    }).filter(({ level }) => level === "fail");
    assert.match(`${first?.found} ${first?.cure}`, expected);
    assert.deepEqual(others, []);
  }
});
