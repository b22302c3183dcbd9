import assert from "node:assert/strict";
import { test } from "node:test";
import { planSetup, type Wishes } from "./plan.ts";
import { describeStep } from "./steps.ts";
import type { Survey } from "./survey.ts";
import { debOf, FakeServers } from "./testing/fake-servers.ts";

/** Changed facts by the host's name. The user does not name an "unnamed" host. */
type Changes = Readonly<Record<string, Partial<Survey> | "unnamed">>;

function planned(
  servers: FakeServers | string,
  changes: Changes = {},
  wishes: Partial<Wishes> = {},
): string {
  const fakes = typeof servers === "string" ? new FakeServers(servers) : servers;
  const surveys = fakes.all.flatMap((server) => {
    const change = changes[server.name];
    return change === "unnamed" ? [] : [{ ...fakes.survey(server), ...change }];
  });
  const plan = planSetup(surveys, {
    packages: [debOf("0.5.0")],
    advertised: new Map(),
    commandWith: (options) => `setup ${options.join(" ")}`,
    ...wishes,
  });
  if ("refusals" in plan) return `refused ${plan.refusals.join("\n")}`;
  return [
    ...plan.steps.map((step) => `${step.host.hostname} ${describeStep(step)}`),
    ...plan.remarks,
  ].join("\n");
}

function on(...cidrs: readonly string[]): Partial<Survey> {
  return {
    addresses: [
      ...cidrs.map((cidr, at) => ({ link: `eth${at}`, cidr })),
      { link: "docker0", cidr: "172.17.0.1/16" },
    ],
  };
}

const REFUSED: Readonly<Record<string, readonly [roles: string, Changes, RegExp]>> = {
  "an Engine in swarm mode": ["..", { n2: { engine: "swarm" } }, /n2: .*'weft import'/],
  "an Engine from a snap": ["..", { n2: { engine: "foreign" } }, /n2: .*install a second one/],
  "a host of another cluster": ["MM", { n2: { nodeID: "other" } }, /n2: it is in another cluster/],
  "a repeated host name": ["..", { n2: { hostname: "n1" } }, /n2: root@n1 has the host name n1/],
  "the host name of an unnamed node": [
    "Mw.",
    { n2: "unnamed", n3: { hostname: "n2" } },
    /n3: a node has the host name/,
  ],
  "a skipped release": [
    "Mw",
    { n2: { version: "0.3.0~1.a" } },
    /n2: .* each release in turn.* reboot/,
  ],
  "an older package": ["M", { n1: { version: "0.5.1" } }, /newer than the package/],
  "a processor without a package": [".", { n1: { processor: "arm64" } }, /no deb .* for arm64/],
  "a system without apt and dnf": [".", { n1: { format: "" } }, /by hand/],
  "a worker without its manager": ["Mw.", { n1: "unnamed" }, /name one of its managers: n1/],
  "a locked cluster": ["M.", { n1: { state: "locked", nodes: [] } }, /docker swarm unlock/],
  "a cluster without a leader": ["M.", { n1: { nodes: [] } }, /no leader/],
  "a stopped manager beside a new host": [
    ".M",
    { n2: { state: "", nodes: [] } },
    /systemctl start weft/,
  ],
  "a stopped worker": ["Mw", { n2: { state: "", nodes: [] } }, /n2: .*systemctl start weft/],
  "a repeated address": ["..", { n2: on("10.0.0.1/24") }, /n2: another node has the address/],
  "a choice of two private subnets": [
    "..",
    { n1: on("10.0.0.1/24", "10.1.0.1/24"), n2: on("10.0.0.2/24", "10.1.0.2/24") },
    /on eth1\)\n[^]*\n {2}setup --advertise-addr root@n1=10.0.0.1 --advertise-addr root@n2=10.0.0.2$/,
  ],
  "a choice of a public subnet and a VPN": [
    "..",
    { n1: on("192.0.2.1/24", "100.64.0.1/32"), n2: on("192.0.2.2/24", "100.64.0.2/32") },
    /not clear/,
  ],
};

for (const [name, [roles, changes, pattern]] of Object.entries(REFUSED)) {
  test(`${name} is refused`, () => {
    assert.doesNotMatch(planned(roles), /^refused/);
    assert.match(planned(roles, changes), new RegExp(`^refused .*${pattern.source}`));
  });
}

test("a release is not skipped on a node that the user has not named", () => {
  const servers = new FakeServers("Mw", "0.4.0");
  servers.server(2).daemon = "0.3.0";
  assert.match(planned(servers, { n2: "unnamed" }), /^refused node n2: it has Weft 0.3.0/);
});

test("an upgrade needs a majority of the managers beside each restarting one", () => {
  const withoutSecond = (roles: string, changes: Changes) => {
    const servers = new FakeServers(roles, "0.4.0");
    servers.server(2).daemon = "";
    return planned(servers, changes);
  };
  for (const roles of ["MMM", "MMMM"])
    assert.match(withoutSecond(roles, { n2: "unnamed" }), /^refused .*bring back n2/);
  assert.match(withoutSecond("MMMMM", { n2: "unnamed" }), /^n1 back up[^]*stay as they are: n2$/);
  assert.match(
    withoutSecond("MMM", { n1: { isDaemonStale: true }, n2: { installation: "unfinished" } }),
    /^n1 back up.*\nn2 install/,
  );
});

test("an upgrade takes the followers, the leader and the workers in this order", () => {
  assert.deepEqual(planned(new FakeServers("wMMM", "0.4.0")).match(/n\d(?= upgrade)/g), [
    "n3",
    "n4",
    "n2",
    "n1",
  ]);
});

test("an unnamed worker is not promoted, so the third host is a worker too", () => {
  assert.doesNotMatch(planned("Mw.", { n2: "unnamed" }), /manager|refused/);
});

test("each host gets the package of its format and processor", () => {
  const rpm = { format: "rpm", processor: "aarch64" };
  const packages = [debOf("0.5.0~3.a"), { ...debOf("0.5.0~2.a"), ...rpm }, debOf("0.5.0~1.a")];
  assert.deepEqual(planned("..", { n2: rpm }, { packages }).match(/~\d/g), ["~3", "~2"]);
  assert.match(
    planned(".", { n1: { ...rpm, engine: "missing" } }, { packages }),
    /^refused .*docker-ce/,
  );
});

test("a host gets the address that is clear, or the one that the user has chosen", () => {
  const chosen = (...args: Parameters<typeof planned>) =>
    planned(...args)
      .match(/(?<= at )\S+$/gm)
      ?.join(" ");
  const cloud = { n1: on("192.0.2.1/24", "10.0.0.1/24"), n2: on("192.0.2.2/24", "10.0.0.2/24") };
  assert.equal(chosen("..", cloud), "10.0.0.1 10.0.0.2");
  assert.equal(chosen("M.", cloud), "10.0.0.2");
  assert.equal(
    chosen("..", { n1: on("10.0.2.15/24", "10.5.0.1/24"), n2: on("10.0.2.15/24", "10.5.0.2/24") }),
    "10.5.0.1 10.5.0.2",
  );
  assert.equal(chosen(".", { n1: on("2001:db8::1/64", "192.0.2.1/32") }), "192.0.2.1");
  assert.equal(chosen(".", { n1: on("2001:db8::1/64") }), "2001:db8::1");
  const routed = {
    n1: on("192.0.2.1/32", "10.0.0.1/32", "100.64.0.1/32"),
    n2: on("192.0.2.2/32", "10.0.0.2/32"),
  };
  assert.equal(chosen("..", routed), "10.0.0.1 10.0.0.2");
  assert.equal(chosen("M.", routed), "10.0.0.2");
  assert.match(
    planned("..", { ...routed, n2: on("192.0.2.2/32") }),
    /^refused root@n1: .*not clear/,
  );
  const advertised = new Map([
    ["root@n1", "eth0"],
    ["root@n2", "203.0.113.2"],
  ]);
  assert.equal(chosen("..", cloud, { advertised }), "192.0.2.1 203.0.113.2");
});

const PUBLIC = { n1: on("203.0.113.1/32"), n2: on("203.0.113.2/32") };
const WITHOUT_WIREGUARD = { wireGuardPackage: "linux-image-amd64" };

test("a new cluster with a public address is encrypted before any other host joins", () => {
  assert.match(planned("..", PUBLIC), /create the cluster.*\nn1 encrypt the traffic.*\nn2 join/);
  assert.match(planned("..", { n2: PUBLIC.n2 }), /n1 encrypt/);
  assert.doesNotMatch(planned("..", {}), /encrypt/);
});

test("a single node's cluster counts as new only if it has no service, and grows", () => {
  const plan = (hosts: string, n1 = {}) => planned(new FakeServers(hosts), { n1, n2: PUBLIC.n2 });
  assert.match(plan("M."), /n1 encrypt/);
  assert.doesNotMatch(plan("M.", { hasServices: true }) + plan("M"), /encrypt/);
});

test("an existing cluster keeps its encryption, unless the option chooses", () => {
  const servers = new FakeServers("Mw.");
  const plan = (wishes = {}) => planned(servers, { n3: PUBLIC.n2 }, wishes);
  assert.doesNotMatch(plan(), /encrypt/);
  assert.match(plan({ encryption: "on" }), /^n1 encrypt the traffic/m);
  servers.isEncryptionOn = true;
  assert.doesNotMatch(plan() + plan({ encryption: "on" }), /encrypt/);
  assert.match(plan({ encryption: "off" }), /^n1 turn the encryption off/m);
});

test("the plan says when public addresses get no encryption, and why", () => {
  const lacking = { ...PUBLIC, n2: { ...PUBLIC.n2, ...WITHOUT_WIREGUARD } };
  const chosen = planned("..", PUBLIC, { encryption: "off" });
  for (const plan of [chosen, planned("..", lacking)]) {
    assert.match(plan, /published ports and host names.* unencrypted/);
    assert.doesNotMatch(plan, /n1 encrypt|refused/);
  }
  // The first host's `swarm init` may have turned it on.
  for (const plan of [chosen, planned("..", lacking)])
    assert.match(plan, /create the cluster.*\nn1 turn the encryption off.*\nn2 join/);
  assert.match(planned("..", lacking), /n2: .*WireGuard.* linux-image-amd64/);
});

test("a host without WireGuard is refused where the encryption is wanted", () => {
  const refused = /^refused root@n2: its kernel lacks WireGuard/;
  const asked = { encryption: "on" } as const;
  assert.match(planned("..", { n2: WITHOUT_WIREGUARD }, asked), refused);
  const servers = new FakeServers("M.");
  servers.isEncryptionOn = true;
  assert.match(planned(servers, { n2: WITHOUT_WIREGUARD }), refused);
});
