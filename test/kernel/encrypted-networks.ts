/** Encrypted networks as users have them: with services, names, published ports, and nodes that come and go. */
import assert from "node:assert/strict";
import type { EncryptionAnswer } from "../../src/daemon/api/weft/mesh/encryption.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "../support/get.ts";
import { type Swarm, weft } from "../support/swarm.ts";
import { captured, diagnosed, HEALTHY, inTask, TEXT, tasksOnBoth, withoutLoss } from "./members.ts";
import { WEB } from "./missing-modules.ts";

const PORT = 8080;
const CLOSED =
  "table inet closed { chain input { type filter hook input priority 0; udp dport 4789 drop; }; }";

export async function encryptedNetwork(swarm: Swarm): Promise<void> {
  const [near, far] = await tasksOnBoth(swarm, WEB);
  const address = (await inTask(far, "hostname", "-i")).split(" ")[0] ?? "";
  const { frames, readable } = await captured(far.host, async () => {
    const names = new Set<string>();
    const haveBothAnswered = async () => {
      names.add(await inTask(near, "wget", "-q", "-O", "-", `http://${WEB}/name`));
      return names.size === 2;
    };
    await until(haveBothAnswered, { what: "the virtual IP to reach both tasks" });
    const script = `wget -q -O - http://${address}/large | cmp - /tmp/large`;
    assert.equal(await inTask(near, "sh", "-c", script), "", "a large file arrives whole");
  });
  assert.equal(readable, 0);
  assert.ok(frames > 1_000, `${frames} frames`);

  const container = await near.host.container(near.containerID);
  await withoutLoss(container, address, async () => {
    await settled(swarm, 1);
    const rotated = await weft(swarm.manager, "encryption", "rotate-keys");
    assert.equal(rotated.code, 0, rotated.stderr);
    await settled(swarm, 2);
    for (const host of swarm.hosts) await host.restartDaemon("SIGKILL");
    await swarm.allReady();
    await settled(swarm, 2);
  });

  await far.host.execOk(["nft", CLOSED]);
  try {
    await diagnosed(near.host, /does not answer through WireGuard/, /open 4789\/udp/);
  } finally {
    await far.host.execOk(["nft", "delete table inet closed"]);
  }
}

export async function encryptedIngress(swarm: Swarm): Promise<void> {
  const [first, second] = swarm.hosts;
  assert.ok(first !== undefined && second !== undefined);
  const onSecond = ["--constraint", `node.hostname==${second.name}`];
  const request = async () => {
    await swarm.answering(PORT);
    await swarm.client().execOk(["curl", "-sS", `http://${first.ip}:${PORT}/${TEXT}`]);
  };
  await swarm.create("site", "--publish", `${PORT}:80`, ...onSecond, "nginx");
  assert.notEqual(
    (await captured(second, request)).readable,
    0,
    "the capture sees what is readable",
  );
  await swarm.remove("site");
  const removed = await first.docker(["network", "rm", "ingress"], { stdin: "y\n" });
  assert.equal(removed.code, 0, removed.stderr);
  const create = ["network", "create", "--driver", "overlay", "--ingress", "--opt", "encrypted"];
  const isCreated = async () => (await first.docker([...create, "ingress"])).code === 0;
  await until(isCreated, { what: "the encrypted ingress network" });
  await swarm.create("site", "--publish", `${PORT}:80`, ...onSecond, "nginx");
  await swarm.answering(PORT);
  assert.equal((await captured(second, request)).readable, 0);

  await second.dockerOk(["swarm", "leave"]);
  const token = await swarm.docker("swarm", "join-token", "-q", "worker");
  await second.dockerOk(["swarm", "join", "--token", token, `${first.ip}:2377`]);
  await swarm.allReady();
  await swarm.converged("site");
  const [near, far] = await tasksOnBoth(swarm, WEB);
  const address = (await inTask(far, "hostname", "-i")).split(" ")[0] ?? "";
  const isReached = async () =>
    (await near.host.engine(["exec", near.containerID, "ping", "-c", "1", address])).code === 0;
  await until(isReached, { what: "the returned node's task to be reached" });
  await swarm.answering(PORT);
  for (const host of swarm.hosts) {
    await diagnosed(host, /keys are exchanged with the other nodes/, HEALTHY);
  }
}

/** Waits until both hosts send with the keys of this generation, and have exchanged them. */
async function settled(swarm: Swarm, generation: number): Promise<void> {
  const look = async () => {
    const answers = await Promise.all(
      swarm.hosts.map((host) => get(host.weftSocket, "/weft/encryption")),
    );
    return (answers as EncryptionAnswer[]).every(({ Peers }) =>
      Peers.some((peer) => peer.State === "encrypted" && peer.Generation === generation),
    );
  };
  await until(look, { what: `both hosts to use generation ${generation}` });
}
