/** One UDP service on two hosts, its changes, and where each flow may arrive. It knows nothing of conntrack. */
import * as fc from "fast-check";

export type Node = "h1" | "h2";
export const SERVERS = { a: "h1", b: "h1", c: "h2" } as const;
export type Server = keyof typeof SERVERS;
const NAMES = ["a", "b", "c"] as const;
/** The distance between a published port and its other target. */
export const SHIFT = 100;

export interface World {
  /** A `foreign` task belongs to another service, and has the address of an ended one. */
  readonly tasks: Readonly<Record<Server, "live" | "draining" | "ended" | "foreign">>;
  readonly mode: "ingress" | "host" | "unpublished";
  readonly isShifted: boolean;
  readonly admitted: "all" | "the LAN's client" | "nobody";
  readonly boundTo: "all" | "h1" | "floating";
  readonly holder: Node;
}

export const FIRST_WORLD: World = {
  tasks: { a: "live", b: "ended", c: "ended" },
  mode: "unpublished",
  isShifted: false,
  admitted: "all",
  boundTo: "all",
  holder: "h1",
};

export interface Flow {
  readonly name: string;
  readonly client: "LAN" | `${"process" | "container" | "task"} on ${Node}`;
  readonly to: "h1" | "floating";
  readonly port: number;
  /** Whether the tasks on h1 send to this client unasked, from the published port. */
  readonly isGreeted?: true;
}

export interface Step {
  readonly change: Partial<Omit<World, "tasks">> & { readonly tasks?: Partial<World["tasks"]> };
  /** The daemons learn of the change when they start again. */
  readonly restart?: "with offload" | "without offload";
}

export function worldAfter(world: World, { change }: Step): World {
  return { ...world, ...change, tasks: { ...world.tasks, ...change.tasks } };
}

/** Each kind of change once, so that no seed leaves one out. */
export const EACH_CHANGE: readonly Step[] = [
  { change: { mode: "ingress" } },
  { change: { tasks: { a: "ended", b: "live" } } },
  { change: { holder: "h2" } },
  { change: { tasks: { c: "live" } } },
  { change: { holder: "h1" } },
  { change: { tasks: { b: "draining" } } },
  { change: { tasks: { a: "live", b: "ended", c: "draining" } } },
  { change: { isShifted: true } },
  { change: { admitted: "the LAN's client" } },
  { change: { admitted: "nobody", isShifted: false } },
  { change: { admitted: "all", boundTo: "floating" } },
  { change: { boundTo: "all", mode: "host" } },
  { change: { tasks: { a: "foreign", b: "live" } } },
  { change: { tasks: { a: "live", b: "ended" }, holder: "h2" }, restart: "without offload" },
  { change: { mode: "unpublished" } },
  { change: { holder: "h1" } },
  { change: { mode: "ingress", tasks: { a: "ended", c: "live" } } },
];

/** The usual value of each field comes most often, so that most flows have a task. */
export async function randomSteps(seed: number, count: number): Promise<readonly Step[]> {
  const state = fc.constantFrom("live", "live", "draining", "ended", "foreign");
  const tasks = fc.record({ tasks: fc.dictionary(fc.constantFrom(...NAMES), state) });
  const change = fc.oneof(
    { arbitrary: tasks, weight: 4 },
    fc.record({ mode: fc.constantFrom("ingress", "ingress", "host", "unpublished") }),
    fc.record({ isShifted: fc.boolean() }),
    fc.record({ admitted: fc.constantFrom("all", "all", "the LAN's client", "nobody") }),
    fc.record({ boundTo: fc.constantFrom("all", "all", "h1", "floating") }),
    { arbitrary: fc.record({ holder: fc.constantFrom("h1", "h2") }), weight: 2 },
  );
  const changes = await fc.sample(fc.noBias(change), { seed, numRuns: count });
  return changes.map((one, at) => ({
    change: one,
    ...(at % 12 === 11 && { restart: at % 24 === 11 ? "with offload" : "without offload" }),
  }));
}

/** The task of the host-mode port. */
export function hostTask({ tasks }: World): Server | undefined {
  return NAMES.find((name) => SERVERS[name] === "h1" && tasks[name] === "live");
}

export function greeters({ tasks }: World): readonly Server[] {
  const runs = (name: Server) => tasks[name] === "live" || tasks[name] === "draining";
  return NAMES.filter((name) => SERVERS[name] === "h1" && runs(name));
}

/** The answers that a new flow may get, as "a:5000". */
export function answersToNew(world: World, { client, to, port }: Flow): readonly string[] {
  const entry = to === "h1" ? "h1" : world.holder;
  const isAdmitted =
    world.admitted === "all" ||
    client === `process on ${entry}` ||
    (client === "LAN" && world.admitted === "the LAN's client");
  if (!isAdmitted || ![to, "all"].includes(world.boundTo)) return [];
  const serving = {
    ingress: NAMES.filter((name) => world.tasks[name] === "live"),
    host: entry === "h1" ? NAMES.filter((name) => name === hostTask(world)) : [],
    unpublished: [],
  }[world.mode];
  return serving.map((name) => `${name}:${port + (world.isShifted ? SHIFT : 0)}`);
}

/** Whether the flow goes where a new one would go, or to a running task that sends to this client itself. */
export function isRight(world: World, flow: Flow, answers: readonly string[]): boolean {
  const wanted = answersToNew(world, flow);
  if (answers.length === 0) return wanted.length === 0;
  // Without a published port, nothing shows that a foreign task has not begun the flow itself.
  const foreign = NAMES.filter((name) => wanted.length === 0 && world.tasks[name] === "foreign");
  const own = flow.isGreeted ? [...greeters(world), ...foreign] : [];
  const allowed = [...wanted, ...own.map((name) => `${name}:${flow.port}`)];
  return answers.length === 1 && answers.every((answer) => allowed.includes(answer));
}
