/** Executes changes in a network namespace, in their order. `namespace` is its file, and absent for that of this process. */
import { closeSync, openSync } from "node:fs";
import { constants } from "node:os";
import { libc } from "../system/libc.ts";
import { inNetworkNamespace, OWN_NAMESPACE } from "../system/netns.ts";
import { readSysctl, writeSysctl } from "../system/sysctl.ts";
import { additionRequest, changeRequest, type IndexOf } from "./encode-changes.ts";
import {
  type LinkAddition,
  type NetlinkChange,
  type NetworkChange,
  NetworkChangeError,
  type SettingChange,
} from "./network-change.ts";
import { RtnetlinkSocket } from "./rtnetlink-socket.ts";

/** Requests in one system call. All their answers must fit into the socket's buffer. */
const REQUESTS_MAX = 64;
const { EADDRNOTAVAIL, ENODEV, ENOENT, ESRCH } = constants.errno;
/** The errors for a missing address, link, neighbour or rule, and route. */
const GONE = [EADDRNOTAVAIL, ENODEV, ENOENT, ESRCH];

/** Throws NetworkChangeError for the first refused change. Later ones may be done, but none that changes a link. */
export async function changeNetwork(
  changes: readonly NetworkChange[],
  namespace?: string,
): Promise<void> {
  await execute(changes, namespace, []);
}

/** The same for deletions. An object that is already gone is no error. */
export async function removeFromNetwork(
  changes: readonly NetworkChange[],
  namespace?: string,
): Promise<void> {
  await execute(changes, namespace, GONE);
}

async function execute(
  changes: readonly NetworkChange[],
  namespace: string | undefined,
  ignored: readonly number[],
): Promise<void> {
  if (changes.length === 0) return;
  using socket = new RtnetlinkSocket(namespace);
  const refuse = (error: NetworkChangeError) => {
    if (!ignored.includes(error.errno)) throw error;
  };
  let batch: NetlinkChange[] = [];
  for (const change of changes) {
    // A link's index exists only after its addition, and a link must not go up with half of its properties.
    const isAlone = change.kind === "sysctl.set" || "name" in change;
    if (isAlone || batch.length === REQUESTS_MAX) {
      await send(socket, batch, namespace, refuse);
      batch = [];
    }
    if (change.kind === "sysctl.set") await set(change, namespace);
    else if (change.kind === "link.add" && change.underlay) await addTunnel(change, namespace);
    else if (isAlone) await send(socket, [change], namespace, refuse);
    else batch.push(change);
  }
  await send(socket, batch, namespace, refuse);
}

async function send(
  socket: RtnetlinkSocket,
  changes: readonly NetlinkChange[],
  namespace: string | undefined,
  refuse: (error: NetworkChangeError) => void,
): Promise<void> {
  if (changes.length === 0) return;
  const sent: NetlinkChange[] = [];
  const requests: Buffer[] = [];
  inNetworkNamespace(namespace, () => {
    for (const change of changes) {
      try {
        requests.push(changeRequest(change, indexesFor(change), requests.length));
        sent.push(change);
      } catch (error) {
        if (!(error instanceof NetworkChangeError)) throw error;
        refuse(error);
      }
    }
  });
  const answers = await socket.send(requests);
  for (const [sequence, change] of sent.entries()) {
    const { errno = 0, reason } = answers[sequence] ?? {};
    if (errno !== 0) refuse(new NetworkChangeError(change, errno, reason));
  }
}

function indexesFor(change: NetlinkChange): IndexOf {
  return (link) => {
    const index = libc().if_nametoindex(link);
    if (index !== 0) return index;
    throw new NetworkChangeError(change, ENODEV, `the link ${link} does not exist`);
  };
}

/** A tunnel sends and receives in the namespace from which it was requested. */
async function addTunnel(link: LinkAddition, namespace = OWN_NAMESPACE): Promise<void> {
  using socket = new RtnetlinkSocket(link.underlay);
  const target = openSync(namespace, "r");
  try {
    for (const { errno, reason } of await socket.send([additionRequest(link, target, 0)])) {
      if (errno !== 0) throw new NetworkChangeError(link, errno, reason);
    }
  } finally {
    closeSync(target);
  }
}

async function set(change: SettingChange, namespace: string | undefined): Promise<void> {
  const { path, value, isOptional } = change;
  if (isOptional && inNetworkNamespace(namespace, () => readSysctl(path)) === undefined) return;
  await writeSysctl(path, value, namespace);
}
