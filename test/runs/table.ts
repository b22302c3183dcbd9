/**
 * Which tests and drivers belong to CI, to `make release-check` and to `make search`. scripts/test-table.test.ts fails if a
 * test file belongs to none of them. Paths are relative to the repository, which is the working directory.
 */
import { randomInt } from "node:crypto";
import { globSync } from "node:fs";
import { basename } from "node:path";
import type { Part } from "./release-check.ts";
import type { Search } from "./search.ts";

/**
 * The suites of a pool run together with their files mixed. Both pools run at the same time, because tests with
 * hosts mostly wait.
 */
export type PoolName = "processes" | "hosts";

export interface Suite {
  readonly pattern: string;
  readonly pool: PoolName;
  /** A file that runs longer is cancelled and fails. */
  readonly timeoutMs: number;
  /** Whether the files of one module run in one process. Starting a process is half of their cost. */
  readonly byModule?: true;
}

/** The pool "processes" gets a fifth of a core beside the hosts, so its files have longer limits. */
export const CI_SUITES: Readonly<Record<string, Suite>> = {
  unit: {
    pattern: "{src,bench,scripts}/**/!(*.root).test.ts",
    pool: "processes",
    timeoutMs: 1_800_000,
    byModule: true,
  },
  /** A short simulation of whole clusters. `npm test` runs it with the units. */
  seeds: { pattern: "test/sim/**/seeds.test.ts", pool: "processes", timeoutMs: 1_800_000 },
  /** Units that need root, for example to mount something. */
  root: {
    pattern: "{src,bench,scripts}/**/*.root.test.ts",
    pool: "processes",
    timeoutMs: 1_800_000,
  },
  /** Simulations with many seeds. The longest ones are in `slow`, and `make search` runs more. */
  sim: {
    pattern: "test/sim/{,!(slow)/**/}!(seeds).test.ts",
    pool: "processes",
    timeoutMs: 1_800_000,
  },
  netns: { pattern: "test/netns/*.test.ts", pool: "hosts", timeoutMs: 600_000 },
  /** The functions that most users need. */
  e2e: { pattern: "test/e2e/*.test.ts", pool: "hosts", timeoutMs: 600_000 },
  /** Functions that some users need, and their surroundings. */
  extended: { pattern: "test/*/extended/*.test.ts", pool: "hosts", timeoutMs: 600_000 },
  compat: { pattern: "test/compat/**/*.test.ts", pool: "hosts", timeoutMs: 600_000 },
  /** Tests that take minutes. `make test` runs them only by name. */
  slow: { pattern: "test/*/slow/*.test.ts", pool: "hosts", timeoutMs: 1_800_000 },
};

/** test/run.ts runs these only by name. The two lists below have their files. */
export const OTHER_SUITES = {
  release: { pattern: "test/release/*.test.ts", pool: "hosts", timeoutMs: 5_400_000 },
  machines: { pattern: "test/machines/*.test.ts", pool: "hosts", timeoutMs: 5_400_000 },
  migration: { pattern: "test/migration/*.test.ts", pool: "hosts", timeoutMs: 1_200_000 },
  chaos: { pattern: "test/chaos/*.test.ts", pool: "hosts", timeoutMs: 2_400_000 },
} as const satisfies Record<string, Suite>;

/** Debian 11, 12 and 13. */
export const KERNELS = ["bullseye", "bookworm", "trixie"];

/** Tests of the kernel's own SCTP come after those with raw sockets, which work differently with its module. */
export const KERNEL_FILES = ["netns", "netns/slow", "netns/extended", "kernel"]
  .flatMap((folder) => globSync(`test/${folder}/*.test.ts`).sort())
  // These test other programs, which work alike on all kernels.
  .filter(
    (file) => !/\/(acme-[a-z-]+|compiled-programs|gossip-serf|nginx|proxy-releases)\./.test(file),
  );

/** These load the rules and programs that a kernel may refuse, or need modules that CI's kernel may lack. */
const KERNEL_FILES_OF_RELEASE = [
  // It needs a kernel that has not loaded WireGuard and SCTP yet.
  "test/kernel/cluster.test.ts",
  "test/kernel/encrypted-cluster.test.ts",
  "test/netns/datapath-connections.test.ts",
  "test/netns/offload-packets.test.ts",
  "test/netns/extended/encryption.test.ts",
  "test/netns/extended/sctp-sockets.test.ts",
];

const NODE = ["node", "--disable-warning=ExperimentalWarning"];
const TEST = ["node", "test/run.ts"];
const FAILED_TEST = /^✖ .*/m;
const SEED_MAX = 1e9;

const filesOf = ({ pattern }: Suite) => globSync(pattern).sort();
const newSeed = () => [[String(randomInt(SEED_MAX))]];
const onKernel = ([kernel, ...files]: readonly string[]) => [
  ...["env", `KERNELS=${kernel}`, "test/kernel/run.sh"],
  ...files,
];

/** Their builds share dist/ or the downloads of etcd with that of `machines`, so they take turns. */
const FULL_BUILDS = ["test/release/debian.test.ts", "test/release/release-files.test.ts"];

/** On two cores, the soak comes first and gets both. The short parts fill the gap at the end. */
export const RELEASE_CHECK: readonly Part[] = [
  { name: "soak", cores: 2, argv: [...NODE, "test/soak/main.ts", "--seed=1", "--minutes=10"] },
  {
    name: "machines",
    lock: "packages",
    argv: ["env", "WEFT_LAB_PATIENCE=10", ...TEST, ...filesOf(OTHER_SUITES.machines)],
  },
  ...filesOf(OTHER_SUITES.release).map((file) => ({
    name: `release/${basename(file, ".test.ts")}`,
    ...(FULL_BUILDS.includes(file) && { lock: "packages" }),
    argv: [...TEST, file],
  })),
  ...KERNELS.map((kernel) => ({
    name: `kernel/${kernel}`,
    argv: onKernel([kernel, ...KERNEL_FILES_OF_RELEASE]),
  })),
  { name: "hosts", argv: ["test/run-releases.sh", "trixie"] },
  { name: "migration", argv: [...TEST, ...filesOf(OTHER_SUITES.migration)] },
];

/** The searches with hosts judge delays, so only one of them runs at a time. */
const WITH_HOSTS = { needsRoot: true, lock: "hosts" } as const;

/** Searches that have had no time yet begin in this order. */
export const SEARCHES: readonly Search[] = [
  {
    name: "soak",
    ...WITH_HOSTS,
    cores: 2,
    share: 2,
    minutes: { min: 15, max: 60 },
    cases: newSeed,
    usage: ["SEED"],
    // The operations end the run, so a replay on a slower machine reaches the same ones.
    argv: ([seed]) => [
      ...NODE,
      "test/soak/main.ts",
      `--seed=${seed}`,
      "--operations=15",
      "--minutes=60",
    ],
    fault: /^ +FAULT .*/m,
  },
  {
    name: "programs",
    ...WITH_HOSTS,
    cores: 2,
    share: 1,
    minutes: { min: 25, max: 40 },
    cases: () => [[]],
    usage: [],
    argv: (words) => [...NODE, "test/programs/main.ts", ...words],
  },
  {
    name: "wear",
    ...WITH_HOSTS,
    cores: 2,
    share: 1,
    // It can take 90 minutes. A search of two hours would have no time for the other parts.
    minutes: { min: 110, max: 180 },
    cases: () => [[]],
    usage: [],
    argv: (options) => [...NODE, "bench/wear/main.ts", ...options],
  },
  {
    name: "chaos/random",
    ...WITH_HOSTS,
    share: 1,
    minutes: { min: 5, max: 40 },
    cases: () => ["3", "5"].map((managers) => [...newSeed().flat(), managers]),
    usage: ["SEED", "MANAGERS"],
    argv: ([seed, managers]) => [
      ...[...NODE, "test/chaos/main.ts", `--seed=${seed}`, `--managers=${managers}`],
      ...["--rounds=15", "--minutes=40"],
    ],
  },
  {
    name: "chaos/files",
    ...WITH_HOSTS,
    share: 2,
    minutes: { min: 5, max: 45 },
    cases: () => filesOf(OTHER_SUITES.chaos).map((file) => [file]),
    usage: ["FILE"],
    argv: (files) => [...TEST, ...files],
    fault: FAILED_TEST,
  },
  {
    name: "seeds",
    share: 4,
    minutes: { min: 0.2, max: 30 },
    cases: newSeed,
    usage: ["SEED"],
    argv: (words) => ["node", "test/sim/cluster/main.ts", "--seed", ...words],
    fault: /^seed \d+ fails .*/m,
  },
  {
    name: "rows",
    share: 1,
    minutes: { min: 0.2, max: 10 },
    cases: newSeed,
    usage: ["SEED"],
    argv: (words) => ["node", "test/sim/rows/main.ts", ...words],
    fault: /^seed \d+ fails .*/m,
  },
  {
    name: "triples",
    share: 2,
    minutes: { min: 0.2, max: 10 },
    // Each run of test/run.ts loads this table, and needs nothing of the product.
    cases: async () => (await import("../sim/explorer/beginnings.ts")).beginnings(),
    usage: ["SHAPE"],
    argv: (words) => ["node", "test/sim/explorer/main.ts", "--replay", ...words],
  },
  {
    name: "gossip",
    share: 0.5,
    minutes: { min: 2, max: 35 },
    cases: newSeed,
    usage: ["SEED"],
    argv: ([seed]) => [
      "env",
      `SIM_FROM=${seed}`,
      "SIM_FACTOR=1",
      ...TEST,
      ...globSync("test/sim/*.test.ts"),
    ],
    fault: FAILED_TEST,
  },
  {
    name: "kernel",
    needsRoot: true,
    // A kernel has one working directory.
    lock: "emulator",
    share: 4,
    minutes: { min: 5, max: 70 },
    cases: () =>
      KERNEL_FILES.filter((file) => !KERNEL_FILES_OF_RELEASE.includes(file)).flatMap((file) =>
        KERNELS.map((kernel) => [kernel, file]),
      ),
    usage: ["KERNEL", "FILE"],
    argv: onKernel,
    fault: FAILED_TEST,
  },
];
