/**
 * One host of encryption.test.ts, with the product's own code for tunnels and keys. It reads requests from its input, one
 * JSON text in each line, and answers each with a line.
 */

import { createInterface } from "node:readline";
import { systemClock } from "../../../src/base/clock.ts";
import { messageOf } from "../../../src/base/errors.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { answersPing } from "../../../src/commands/doctor/ping.ts";
import { nftIn } from "../../../src/kernel/nft/open-nft.ts";
import { type Libc, libc } from "../../../src/kernel/system/libc.ts";
import { runTool } from "../../../src/kernel/system/run.ts";
import { MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_RAW } from "../../../src/kernel/system/sockets.ts";
import { keyNamespacePath } from "../../../src/node/datapath/desired/encrypted-underlay.ts";
import { EncryptedTunnels } from "../../../src/node/datapath/encryption/encrypted-tunnels.ts";
import { openKeyKernel } from "../../../src/node/datapath/encryption/key-kernel.ts";
import { sendersWithChangedPort } from "../../../src/node/datapath/encryption/shared-port.ts";
import { hostNetwork } from "../../../src/node/datapath/host/host-network.ts";
import { desiredLinks } from "../../../src/node/datapath/overlay/desired-links.ts";
import { overlayChanges } from "../../../src/node/datapath/overlay/overlay-command.ts";
import { planLinks } from "../../../src/node/datapath/overlay/overlay-plan.ts";
import { decodeLinks } from "../../../src/node/datapath/overlay/read-links.ts";
import { sandboxAccess } from "../../../src/node/datapath/overlay/sandbox-access.ts";
import { Sandboxes } from "../../../src/node/datapath/overlay/sandboxes.ts";
import type { VirtualIP } from "../../../src/node/datapath/overlay/virtual-ips.ts";
import {
  local,
  makeEndpoint,
  makeHost,
  makeNetwork,
  makeService,
} from "../../../src/node/datapath/testing/overlay-views.ts";
import { macOf } from "../../../src/shared/mesh/overlay-links.ts";
import type { KeyedNode } from "../../../src/shared/mesh/tunnel-peers.ts";

const [index = "", address = "", peer = ""] = process.argv.slice(2);
const own = Number(index);
const VNI = 4_098;
/** The container's address has this last byte. */
const byteOf = (host: number) => 10 + host;

const tunnels = new EncryptedTunnels({
  kernel: openKeyKernel(nftIn(undefined), () => 1_500),
  clock: systemClock,
  log: silentLogger,
});

const sandboxes = new Sandboxes({
  access: sandboxAccess(systemClock),
  clock: systemClock,
  log: silentLogger,
  keepsUnanswered: false,
});

async function ip(...lines: readonly string[]): Promise<void> {
  const { status, stderr } = await runTool("ip", ["-batch", "-"], `${lines.join("\n")}\n`);
  if (status !== 0) throw new Error(stderr);
}

/** Gives this host a container in the network. */
async function startContainer(mtu: number): Promise<void> {
  const containerAddress = `10.0.1.${byteOf(own)}`;
  const link = local(makeNetwork(VNI), byteOf(own)).links[0]?.link;
  await ip(
    "netns add c",
    `link add ${link} mtu ${mtu} type veth peer name eth0 mtu ${mtu} netns c`,
  );
  const lines = [
    `link set eth0 address ${macOf(containerAddress)}`,
    `address add ${containerAddress}/24 dev eth0`,
    "link set eth0 up",
  ];
  await runTool("ip", ["-n", "c", "-batch", "-"], `${lines.join("\n")}\n`);
}

/** Brings the links to this network, as the datapath does. */
async function setNetwork(encrypted: boolean): Promise<void> {
  const place = makeHost({
    selfIndex: own,
    tunnelAddress: address,
    peers: new Map([[3 - own, peer]]),
  });
  const endpoints = [1, 2].map((one) => makeEndpoint(byteOf(one), one));
  const network = makeNetwork(VNI, {
    services: [makeService([], endpoints)],
    ...(encrypted ? { encrypted } : {}),
  });
  const wanted = desiredLinks(place, [local(network, byteOf(own))]);
  const plan = planLinks(decodeLinks(await hostNetwork.list()), wanted);
  await hostNetwork.change(plan.additions.flatMap(overlayChanges));
}

const AF_PACKET = 17;
const ETH_P_ALL = 3;
const FRAME_BYTES_MAX = 65_536;

const [ETH_P_IP, ETH_P_IPV6] = [0x0800, 0x86dd];
const [IPPROTO_UDP, IPPROTO_FRAGMENT] = [17, 44];

/** Whether an Ethernet frame has a datagram, or a fragment of one. */
function isUDP(frame: Buffer): boolean {
  const type = frame.readUInt16BE(12);
  if (type === ETH_P_IP) return frame.readUInt8(14 + 9) === IPPROTO_UDP;
  return type === ETH_P_IPV6 && [IPPROTO_UDP, IPPROTO_FRAGMENT].includes(frame.readUInt8(14 + 6));
}

/** Reads everything that passes this host's uplink. */
class Capture {
  readonly #libc: Libc = libc();
  readonly #fd: number;

  constructor() {
    this.#fd = this.#libc.socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    const to = Buffer.alloc(20);
    to.writeUInt16LE(AF_PACKET, 0);
    to.writeUInt16BE(ETH_P_ALL, 2);
    to.writeUInt32LE(this.#libc.if_nametoindex("eth0"), 4);
    if (this.#libc.bind(this.#fd, to) < 0) throw new Error("no capture");
  }

  /** Frames since the last call: all with this text, and all of UDP. ARP and neighbour discovery come at any time. */
  take(text: string) {
    const found = { frames: 0, readable: 0 };
    for (;;) {
      const frame = Buffer.alloc(FRAME_BYTES_MAX);
      const length = this.#libc.recv(this.#fd, frame, MSG_DONTWAIT);
      if (length < 0) return found;
      if (isUDP(frame)) found.frames += 1;
      if (frame.subarray(0, length).includes(text)) found.readable += 1;
    }
  }
}

interface Request {
  readonly call:
    | "container"
    | "network"
    | "keys"
    | "audit"
    | "changed ports"
    | "reset"
    | "capture"
    | "ping"
    | "run"
    | "balance";
  readonly virtualIPs?: readonly VirtualIP[];
  readonly encrypted?: boolean;
  readonly mtu?: number;
  readonly text?: string;
  readonly argv?: readonly string[];
  readonly generation?: number;
  readonly other?: Omit<KeyedNode, "keys"> & {
    readonly keys: readonly (readonly [number, string])[];
  };
}

const capture = new Capture();

async function answer(request: Request): Promise<unknown> {
  const { call, encrypted = true, mtu = 0, text = "", argv = [], generation = 0 } = request;
  switch (call) {
    case "container":
      return await startContainer(mtu);
    case "network":
      return await setNetwork(encrypted);
    case "keys": {
      const others = request.other ? [{ ...request.other, keys: new Map(request.other.keys) }] : [];
      return await tunnels.apply({ generation, address, port: 4_789, others });
    }
    case "balance":
      return await sandboxes.apply(new Map([["/run/netns/c", request.virtualIPs ?? []]]));
    case "audit":
      return await tunnels.audit();
    case "changed ports":
      return await sendersWithChangedPort(nftIn(undefined));
    case "reset":
      return await tunnels.reset();
    case "capture":
      return capture.take(text);
    case "ping":
      return await answersPing(runTool, peer, { namespace: keyNamespacePath() });
    case "run":
      return await runTool(argv[0] ?? "", argv.slice(1));
    default:
      return call satisfies never;
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const result = await answer(JSON.parse(line) as Request).then(
    (value) => ({ value }),
    (error: unknown) => ({ error: messageOf(error) }),
  );
  process.stdout.write(`${JSON.stringify(result)}\n`);
}
