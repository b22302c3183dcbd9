/** Judges this node's encrypted tunnels. Pure. */
import type { EncryptionFacts, HostFacts, MeshFacts } from "./facts.ts";
import { type Finding, fail, ok, warn } from "./finding.ts";

const LOAD_MODULE =
  "load the module (modprobe wireguard), or install the distribution's full kernel";
const KEEP_PORTS =
  "keep the source ports of UDP packets (in pfSense: 'Static Port' in outbound NAT)";
const UNKNOWN_KEY = "A stopped or locked daemon there learns no new key, so start or unlock it";

export function encryptionFindings({ encryption, mesh }: HostFacts): Finding[] {
  if (encryption === undefined) return [];
  const { problem, silent, keyless } = encryption;
  const {
    isEncrypted = false,
    changedPortSenders = [],
    peers = [],
    tunnelPort = 4789,
  } = mesh ?? {};
  if (problem !== "") {
    return isEncrypted
      ? [fail("encryption", `this host ${problem}: it has no tunnel to other nodes`, LOAD_MODULE)]
      : [
          warn(
            "encryption",
            `this host ${problem}: it runs no task of an encrypted network`,
            LOAD_MODULE,
          ),
        ];
  }
  // Any host on the Internet can send such a message.
  const members = new Set([...silent, ...peers.map(({ underlay }) => underlay)]);
  const translated = changedPortSenders.filter((address) => members.has(address));
  const findings = [
    ...(isEncrypted ? keyless.map(withoutKey) : []),
    ...translated.map(behindRouter),
    ...silent
      .filter((one) => !translated.includes(one))
      .map((one) => withoutAnswer(one, tunnelPort)),
  ];
  return findings.length > 0
    ? findings
    : [ok("encryption", "keys are exchanged with the other nodes")];
}

/** Leaves out the peers whose missing tunnel has a known cause above. Their lost pings would blame a firewall. */
export function withoutExplainedPeers(
  mesh: MeshFacts,
  encryption: EncryptionFacts | undefined,
): MeshFacts {
  if (encryption === undefined || !mesh.isEncrypted) return mesh;
  const explained = [...encryption.keyless, ...mesh.changedPortSenders];
  const peers = mesh.peers.filter(({ underlay }) => !explained.includes(underlay));
  return { ...mesh, peers: encryption.problem === "" ? peers : [] };
}

function withoutKey(address: string): Finding {
  return fail(
    `encryption ${address}`,
    "the node has no current key, so there is no tunnel to it",
    "run 'weft doctor' there. Its kernel may lack WireGuard, or its daemon may be stopped or locked",
  );
}

function behindRouter(address: string): Finding {
  return fail(
    `encryption ${address}`,
    "a router changes the source ports of the node's packets: its tunnel fails with about half of all keys",
    `let the node's router ${KEEP_PORTS}`,
  );
}

function withoutAnswer(address: string, port: number): Finding {
  return fail(
    `encryption ${address}`,
    "the node does not answer through WireGuard: packets of encrypted networks to it are lost",
    `open ${port}/udp in the firewalls of both hosts, also for packets that are no VXLAN. A router with NAT must ${KEEP_PORTS}. ${UNKNOWN_KEY}`,
    [`${port}/udp`],
  );
}
