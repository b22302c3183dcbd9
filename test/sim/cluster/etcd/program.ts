/**
 * The program `etcd` on a simulated host: a model of etcd 3.5 as Weft uses it. `contract.test.ts` runs the same tests on
 * this model and on etcd. The model's files only name the member. Its entries are in the SharedLog.
 */
import { dirname, join } from "node:path";
import * as fs from "../platform/fs.ts";
import type { Host } from "../world/host.ts";
import { currentProcess, type SimProcess } from "../world/process.ts";
import type { World } from "../world/world.ts";
import { type Command, type Member, newMember } from "./commands.ts";
import { Refusal } from "./errors.ts";
import { askOnce, socketOf } from "./peers.ts";
import { Replica } from "./replica.ts";
import { Requests } from "./requests.ts";
import { serveClients } from "./services.ts";
import { type MemberData, SharedLog } from "./shared-log.ts";
import { Watches } from "./watches.ts";

/** The time that a removed member continues. */
const REMOVED_MS = 1_000;
const HISTORY_MS = 5 * 60_000;

export interface Invocation {
  readonly args: readonly string[];
  readonly cwd: string;
  /** Ends the process with this code, after a last line on stderr. */
  readonly exit: (code: number, line: string) => void;
}

/** A member that runs, for faults and checks. */
export interface RunningEtcd {
  readonly process: SimProcess;
  readonly log: SharedLog;
  readonly data: MemberData;
  readonly replica: Replica;
  readonly requests: Requests;
  readonly watches: Watches;
}

/** The content of a member's file. */
interface Identity {
  readonly log: number;
  readonly id: number;
  readonly known: readonly Member[];
}

class Fatal extends Error {}

const logsByWorld = new WeakMap<World, SharedLog[]>();
const running = new WeakMap<Host, RunningEtcd>();

/** The logs of all clusters that etcd has formed in this world. */
export function logsOf(world: World): SharedLog[] {
  const logs = logsByWorld.get(world) ?? [];
  logsByWorld.set(world, logs);
  return logs;
}

/** The member that this host has started last. */
export function etcdOn(host: Host): RunningEtcd | undefined {
  const etcd = running.get(host);
  return etcd?.process.isAlive === true ? etcd : undefined;
}

export function installEtcd({ disk }: Host, path = "/usr/lib/weft/etcd"): void {
  const files = disk.filesAt(path);
  files.mkdir(dirname(path), { recursive: true });
  files.writeFile(path, "");
  files.fsync(files.open(path));
}

export async function etcd(invocation: Invocation): Promise<void> {
  const program = new Program(invocation);
  try {
    await program.run();
  } catch (error) {
    const isOfDisk = (error as NodeJS.ErrnoException).syscall !== undefined;
    if (!(error instanceof Error) || !(error instanceof Fatal || isOfDisk)) throw error;
    invocation.exit(1, error.message);
  }
}

class Program {
  readonly #invocation: Invocation;
  readonly #process = currentProcess();
  readonly #logs = logsOf(this.#process.world);

  constructor(invocation: Invocation) {
    this.#invocation = invocation;
  }

  #flag(name: string): string {
    const flag = this.#invocation.args.find((each) => each.startsWith(`--${name}=`));
    if (flag === undefined) throw new Error(`the model of etcd needs --${name}`);
    return flag.slice(`--${name}=`.length);
  }

  get #url(): string {
    return this.#flag("listen-peer-urls");
  }

  async run(): Promise<void> {
    const { cwd, exit } = this.#invocation;
    const process = this.#process;
    const { log: logID, id, known } = await this.#identity();
    const log = this.#log(logID);
    const name = this.#flag("name");
    const heartbeatMs = Number(this.#flag("heartbeat-interval"));
    const electionMs = Number(this.#flag("election-timeout"));
    const replica: Replica = new Replica({
      log,
      known,
      heartbeatMs,
      own: { log: logID, id, url: this.#url },
      directory: cwd,
      electionMs,
      onApplied: (committed) => {
        requests.onApplied(committed);
        watches.onChange();
      },
      onRemoved: () => process.post(REMOVED_MS, () => exit(0, "the member has been removed")),
      onDiskFull: () => exit(1, "no space left on device"),
      onLostEntries: () => exit(2, "panic: Was the raft log corrupted, truncated, or lost?"),
    });
    const requests = new Requests(log, replica, electionMs);
    const watches = new Watches(log.keys, () => replica.state);
    running.set(process.host, { process, log, data: log.dataOf(id), replica, requests, watches });
    // Clients get no answer until the quorum has stored that this member runs.
    while (!(await commits(requests, { kind: "started", id, name }))) {
      await process.world.sleep(heartbeatMs);
    }
    const panic = (text: string) => exit(2, `panic: ${text}`);
    const socket = socketOf(cwd, this.#flag("listen-client-urls"));
    serveClients(socket, { id, name, heartbeatMs, log, replica, requests, watches, panic });
    for (;;) {
      const { revision } = replica.state;
      await process.world.sleep(HISTORY_MS);
      if (replica.leaderID === id) await commits(requests, { kind: "compact", revision });
    }
  }

  async #identity(): Promise<Identity> {
    const directory = join(this.#flag("data-dir"), "member");
    const [database, wal] = [join(directory, "snap", "db"), join(directory, "wal")];
    if (fs.existsSync(wal)) {
      if (!fs.existsSync(database)) throw new Fatal("failed to find the database");
      const stored = JSON.parse(String(fs.readFileSync(join(wal, "0.wal")))) as Identity;
      const isAlone = this.#invocation.args.includes("--force-new-cluster");
      return isAlone ? this.#store(wal, this.#continueAlone(stored)) : stored;
    }
    fs.mkdirSync(dirname(database), { recursive: true });
    fs.writeFileSync(database, "");
    const isNew = this.#flag("initial-cluster-state") === "new";
    return this.#store(wal, isNew ? this.#found() : await this.#join());
  }

  /** etcd prepares its log in another directory. */
  #store(wal: string, identity: Identity): Identity {
    const temporary = `${wal}.tmp`;
    fs.mkdirSync(temporary, { recursive: true });
    const file = fs.openSync(join(temporary, "0.wal"), "w");
    fs.writeFileSync(file, JSON.stringify(identity));
    fs.fsyncSync(file);
    if (fs.existsSync(wal)) fs.renameSync(file.path, join(wal, "0.wal"));
    else fs.renameSync(temporary, wal);
    fs.fsyncSync(fs.openSync(wal));
    return identity;
  }

  #found(): Identity {
    const log = this.#newLog();
    const member = newMember(this.#url, false);
    log.begin(member.id, [{ kind: "add", member }]);
    return { log: log.id, id: member.id, known: [] };
  }

  #continueAlone({ log: logID, id }: Identity): Identity {
    const before = this.#log(logID);
    const { members } = before.at(before.dataOf(id).applied).state;
    const others = members.filter((member) => member.id !== id);
    const removals = others.map((member): Command => ({ kind: "remove", id: member.id }));
    const log = this.#newLog();
    log.begin(id, [...before.appliedBy(id), ...removals]);
    return { log: log.id, id, known: [] };
  }

  /** Gets the members from the first one that answers. They must be those of --initial-cluster. */
  async #join(): Promise<Identity> {
    const own = { log: -1, id: 0, url: this.#url };
    const urls = this.#flag("initial-cluster")
      .split(",")
      .map((each) => each.slice(each.indexOf("=") + 1))
      .sort();
    for (const url of urls.filter((each) => each !== own.url)) {
      const path = socketOf(this.#invocation.cwd, url);
      const answer = await askOnce(path, own, { kind: "ask members" });
      if (answer?.kind !== "members") continue;
      const { members, from } = answer;
      const id = members.find((member) => member.url === own.url)?.id;
      const isEqual =
        members
          .map((member) => member.url)
          .sort()
          .join() === urls.join();
      if (id === undefined || !isEqual) throw new Fatal("error validating peerURLs");
      return { log: from.log, id, known: members };
    }
    throw new Fatal("cannot fetch cluster info from peer urls");
  }

  #newLog(): SharedLog {
    const log = new SharedLog(this.#logs.length);
    this.#logs.push(log);
    return log;
  }

  #log(id: number): SharedLog {
    const log = this.#logs[id];
    if (log === undefined) throw new Error(`etcd's file names the unknown log ${id}`);
    return log;
  }
}

/** Whether the command was committed in time, and was accepted. */
export function commits(requests: Requests, command: Command): Promise<boolean> {
  return requests.commit(command).then(
    () => true,
    (error: unknown) => {
      if (error instanceof Refusal) return false;
      throw error;
    },
  );
}
