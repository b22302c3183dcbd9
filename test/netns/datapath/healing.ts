/** A mesh with open connections, whose first host watches its kernel. Tests damage that host. */
import assert from "node:assert/strict";
import { until } from "../../../src/lab/until.ts";
import { type Hook, OwnState } from "../../support/own-state.ts";
import { CLIENT, type Host, inNamespace, type Lab } from "./lab.ts";
import { Mesh } from "./mesh.ts";
import { removePorts } from "./own-ports.ts";

export const H1 = "192.168.99.100";
export const B2 = "10.255.0.11";
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: B2 },
] as const;
export const WEB = 8080;
export const REMOTE = 8081;
export const SCTP_CLOSED = "net.netfilter.nf_conntrack_sctp_timeout_closed";

/** A limit for a busy machine. The host has no regular audits, so each repair is caused by its damage. */
const HEALED_MS = 25_000;
/** Each check starts half a dozen processes. */
const POLL_MS = 100;

export type HealingMesh = Awaited<ReturnType<typeof healingMesh>>;

export async function healingMesh(lab: Lab) {
  const mesh = new Mesh(lab, TASKS);
  const client = await lab.client("client", CLIENT);
  await mesh.startTasks();
  mesh.publish(WEB, ["a1"], ["tcp", "udp", "sctp"]);
  mesh.publish(REMOTE, ["b2"]);
  await mesh.apply();
  const host = lab.host("h1");
  await host.watch();
  const sound = await stateOf(host);
  const firstAnswers: unknown[] = [];
  for (const port of [WEB, REMOTE]) {
    const to = { protocol: "tcp", address: H1, port } as const;
    firstAnswers.push(await client.call({ call: "open", name: `outlasting-${port}`, ...to }));
  }
  await host.rest();
  const isSound = async () => (await stateOf(host)) === sound;

  async function untilSound(): Promise<void> {
    try {
      const what = "the state as it was";
      await until(isSound, { what, timeoutMs: HEALED_MS, intervalMs: POLL_MS });
    } catch (cause) {
      throw new Error(`still not as it was: ${differences(sound, await stateOf(host))}`, { cause });
    }
  }

  /** Runs the commands. Then the host must repair itself, and new and open connections must work. */
  async function survives(commands: readonly string[]): Promise<void> {
    const engine = await inNamespace(host.namespace, ["iptables-save"]);
    for (const command of commands) await host.run(...command.split(" "));
    // A flush removes the Engine's rules too. Here the test restores them.
    if (commands.includes("nft flush ruleset")) {
      const others = engine.split("\n").filter((line) => !/weft/i.test(line));
      await inNamespace(host.namespace, ["iptables-restore"], others.join("\n"));
    }
    await untilSound();
    assert.equal(await client.ask({ protocol: "tcp", address: H1, port: WEB }), `a1 ${CLIENT}`);
    assert.equal(await client.ask({ protocol: "tcp", address: H1, port: REMOTE }), `b2 ${CLIENT}`);
    // These connections were opened before all damage, and were idle during it.
    const say = (port: number) => client.call({ call: "say", name: `outlasting-${port}` });
    assert.deepEqual([await say(WEB), await say(REMOTE)], firstAnswers);
  }

  return { mesh, client, host, isSound, untilSound, survives };
}

/** After each test, the host is sound and no audit is due. So a repair in the next test is caused by that test's damage. */
export function ownDamage(hook: Hook, healingOf: () => HealingMesh): OwnState {
  return new OwnState(hook, async (owned) => {
    const { mesh, host, untilSound } = healingOf();
    await removePorts(mesh, owned);
    await untilSound();
    await host.rest();
  });
}

/** Missing and additional lines in comparison with the undamaged state. */
function differences(sound: string, state: string): string {
  const now = new Set(state.split("\n"));
  const was = new Set(sound.split("\n"));
  const lacks = [...was].filter((line) => !now.has(line));
  const more = [...now].filter((line) => !was.has(line));
  return `lacks:\n${lacks.join("\n")}\nhas too much:\n${more.join("\n")}`;
}

const SHOWN_BY_IP = [
  "route show table all proto 147",
  "rule show",
  "link show dev weft0",
  "address show dev weft0 scope global",
  "address show dev wva1 to 169.254.1.1",
  "address show dev wva1 to fe80::1",
  "neighbour show nud permanent",
  "",
].join("\n");

const SETTINGS = [
  "net.ipv4.ip_forward",
  SCTP_CLOSED,
  ...["weft0", "wva1"].flatMap((link) => [
    `net.ipv4.conf.${link}.rp_filter`,
    `net.ipv4.conf.${link}.forwarding`,
    `net.ipv4.conf.${link}.route_localnet`,
    `net.ipv6.conf.${link}.disable_ipv6`,
  ]),
  ...["acct", "tcp_be_liberal"].map((name) => `net.netfilter.nf_conntrack_${name}`),
];

/** The state of Weft's objects on a host as text. Equal states give equal text. */
async function stateOf(host: Host): Promise<string> {
  const { namespace } = host;
  // One process for each tool, because starting them takes most of the time.
  const shown = await Promise.all([
    quiet(host.run("nft", "-s", "list", "table", "inet", "weft")),
    quiet(host.run("iptables", "-S")),
    quiet(inNamespace(namespace, ["ip", "-force", "-batch", "-"], SHOWN_BY_IP)),
    quiet(host.run("bridge", "fdb", "show", "dev", "weft0")),
    quiet(host.run("sysctl", "-e", ...SETTINGS)),
  ]);
  // The kernel lists elements in any order.
  const pieces = shown.join("\n").split(/[\n,]/);
  return (
    pieces
      // A link that is made again has another index.
      .map((piece) => piece.replace(/elements = \{|\}|^\d+: (?=w)/, "").trim())
      .filter((piece) => piece !== "" && !piece.endsWith("-j RETURN"))
      .sort()
      .join("\n")
  );
}

/** Missing objects give no text. */
async function quiet(shown: Promise<string>): Promise<string> {
  return await shown.catch(() => "");
}
