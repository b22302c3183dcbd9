/** Rounds that disturb the managers while users write through all of them. */
import type { Random } from "../../../../src/base/random.ts";
import { Violation } from "../checks/check.ts";
import type { Cluster } from "../cluster.ts";
import { etcdOn } from "../etcd/program.ts";
import { resetConnections } from "../faults/networks.ts";
import { attempt, injectFaults, operate, type Repertoire, type Round } from "../rounds.ts";
import { between, chance, duration, fork, pickByWeight } from "../world/chance.ts";
import type { Entry } from "../world/history.ts";
import { currentProcess } from "../world/process.ts";
import type { World } from "../world/world.ts";
import { managersAsAsked } from "./checks.ts";
import { changeRole, ROLE_OPERATIONS } from "./operations.ts";
import { whileWriting } from "./writers.ts";

/** The limit for a change of a role, or a restart of a manager, without faults. The move to SQLite waits 10 s. */
const SETTLED_MS_MAX = 20_000;
/** A busy host leaves a process without a CPU for up to this long at a time. That is too short for an election. */
const STARVED_MS_MAX = 300;
/** A change of a role has about this many lines in the daemons' logs, and takes this long. */
const LOG_LINES_MAX = 12;
const SOON_MS_MAX = 2_000;

/** Some write has to be on its way at the moment of a handover. */
const BUSY_WRITER_MS = { min: 5, max: 300 };

export const MANAGER_ROUNDS: readonly Round[] = [
  {
    name: "faults, changes of roles and writes",
    weight: 2,
    async play(cluster, random, { faults }) {
      using _ = resetConnections(cluster, random);
      await whileWriting({ cluster, random, nodes: cluster.managers }, () =>
        Promise.all([
          operate(cluster, fork(random), ROLE_OPERATIONS),
          injectFaults(cluster, fork(random), faults),
        ]),
      );
    },
  },
  { name: "a fault during a change of a role", weight: 3, play: interruptedChange },
  { name: "an upgrade of the managers", weight: 0.7, play: upgrade },
  { name: "a change of a role", weight: 0.7, play: roleChange },
];

/** "Changes through the other managers wait for a moment, and none fails." */
async function upgrade(cluster: Cluster, random: Random): Promise<void> {
  const { managers, world } = cluster;
  if (managers.length < 3) return;
  for (const node of managers) {
    const nodes = managers.filter((other) => other !== node);
    const [failure] = await whileWriting({ cluster, random, nodes, pauseMs: BUSY_WRITER_MS }, () =>
      whileBusy(cluster, random, async () => {
        await world.sleep(duration(random, 100, 1_000));
        cluster.note(`systemctl restart weft on ${node.name}`);
        await node.stopDaemon();
        await world.sleep(duration(random, 200, 2_000));
        node.startDaemon();
        await requireSettled(cluster, `the restart of ${node.name}`);
      }),
    );
    if (failure !== undefined) throw new Violation(`a write fails in an upgrade: ${failure}`);
    cluster.count("upgraded managers");
  }
}

async function roleChange(cluster: Cluster, random: Random): Promise<void> {
  await whileWriting({ cluster, random, nodes: cluster.managers }, () =>
    whileBusy(cluster, random, async () => {
      if (!(await attempt(cluster, () => changeRole(cluster, random)))) return;
      await requireSettled(cluster, "the change of a role");
      cluster.count("timed changes of a role");
    }),
  );
}

/** The steps of a change take milliseconds, so a fault at any time would hardly meet them. */
async function interruptedChange(cluster: Cluster, random: Random, { faults }: Repertoire) {
  const { world } = cluster;
  const soon = (own: Random) => world.sleep(duration(own, 2, SOON_MS_MAX));
  const fault = async (own: Random, moment: Promise<void>) => {
    await moment;
    await pickByWeight(own, faults)?.inject(cluster, own);
  };
  using ends = new DisposableStack();
  const change = async (own: Random) => {
    await soon(own);
    const someStep = () => afterLogLines(world, between(own, 1, LOG_LINES_MAX));
    await Promise.all([
      fault(fork(own), someStep()),
      someStep().then(() => ends.use(resetConnections(cluster, own))),
      attempt(cluster, () => changeRole(cluster, own)),
    ]);
  };
  await whileWriting({ cluster, random, nodes: cluster.managers }, () =>
    Promise.all([change(fork(random)), chance(random, 0.5) && fault(fork(random), soon(random))]),
  );
}

/** Each line marks a step of some daemon. Resolves after SOON_MS_MAX if there are fewer. */
function afterLogLines({ history }: World, count: number): Promise<void> {
  const operator = currentProcess();
  let left = count;
  return new Promise((resolve) => {
    const onEntry = ({ text }: Entry) => {
      if (text.startsWith("level=info") && --left === 0) end();
    };
    const end = () => history.listeners.delete(onEntry) && operator.post(0, resolve);
    history.listeners.add(onEntry);
    operator.post(SOON_MS_MAX, end);
  });
}

async function requireSettled(cluster: Cluster, event: string): Promise<void> {
  const check = managersAsAsked(cluster);
  const problem = await cluster.until(SETTLED_MS_MAX, () => check.settled?.());
  if (problem !== undefined) throw new Violation(`${SETTLED_MS_MAX} ms after ${event}, ${problem}`);
}

/** In half of the calls, the daemons and their etcd get a CPU only now and then. */
export async function whileBusy(cluster: Cluster, random: Random, work: () => Promise<void>) {
  const { world } = cluster;
  const done = new AbortController();
  const processes = cluster.nodes.flatMap((node) => [
    () => node.daemon,
    () => etcdOn(node.host)?.process,
  ]);
  const isBusy = chance(random, 0.5);
  if (isBusy) cluster.note("the hosts are busy");
  const starving = (isBusy ? processes : []).map(async (present) => {
    const own = fork(random);
    while (!done.signal.aborted) {
      await world.sleep(duration(own, 5, 1_000));
      const process = present();
      process?.pause();
      await world.sleep(duration(own, 1, STARVED_MS_MAX));
      process?.resume();
    }
  });
  await Promise.all([...starving, work().finally(() => done.abort())]);
}
