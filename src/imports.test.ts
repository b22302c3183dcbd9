/**
 * The folders of src/ show the architecture, and these rules keep it so. The compiler lists the imports, so those of
 * types and those that load late count too. Tests and their support may import anything.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { before, describe, it } from "node:test";

/**
 * The parts of a folder, lowest first. A part imports only from earlier rows, so those of one row do not import each
 * other. `*` stands for all parts that are not named, as one part.
 */
const ORDERS: Readonly<Record<string, readonly (readonly string[])[]>> = {
  src: [["base"], ["kernel", "shared"], ["manager", "node"], ["daemon", "lab"], ["commands"]],
  "src/kernel": [
    ["system"],
    ["netlink", "packets"],
    ["routes"],
    ["bpf", "conntrack", "nft", "sockets", "wireguard"],
  ],
  "src/shared": [["cluster", "docker"], ["mesh"], ["protocol"], ["certificates", "plugins"]],
  "src/manager": [
    ["store"],
    ["local-volumes"],
    ["allocator", "scheduler", "volumes", "ca", "etcd", "acme"],
    ["orchestrator", "dispatcher"],
    ["autoscaler"],
    ["causes"],
    ["alerts", "control", "snapshots"],
    ["one-offs", "rebalancer", "releases", "volume-moves"],
  ],
  "src/node": [
    ["datapath", "gossip", "keeper", "engine"],
    ["proxy", "snapshots"],
    ["floating"],
    ["agent"],
  ],
  "src/node/datapath": [
    ["desired"],
    ["plan"],
    ["conntrack", "firewalls", "tasks"],
    ["host"],
    ["encryption", "offload"],
    ["requests", "unanswered"],
    ["overlay"],
    ["apply", "trial"],
    ["audit", "trace"],
    ["*"],
  ],
  "src/daemon": [["api"], ["*"]],
  "src/commands": [
    ["compose", "doctor", "ui", "volume-move"],
    ["deploy", "import", "setup"],
    ["cli"],
  ],
};

/** Folders that files outside may import only through one file. */
const ENTRIES: Readonly<Record<string, string>> = { "src/node/datapath": "index.ts" };

/** Imports that the orders would allow. */
const FORBIDDEN: readonly (readonly [from: string, to: string])[] = [
  // The daemon gives the API everything of its node through `NodeBackend`.
  ["src/daemon/api", "src/node"],
];

/** These folders import only those files of src/kernel that call nothing: its types, the text of rules, and their hash. */
const PURE = ["src/node/datapath/desired", "src/node/datapath/plan"];
const KERNEL_DATA =
  /\/(?:network-(?:objects|change)|conntrack|jhash|listed-flows|nft|nft-plan|family|refusals|ruleset|sctp-chunks|transaction)\.ts$/;

/** Other code may hold a `Subscription` that src/kernel has opened. */
const KERNEL_INSIDES =
  /^src\/kernel\/(?:netlink\/(?!subscription)|system\/koffi|routes\/rtnetlink|conntrack\/ctnetlink\.)/;

const ROOT = join(import.meta.dirname, "..");
const PROJECTS = [".", "src/commands/ui/page"];
const TEST_CODE = /\.test\.ts$|\/(?:testing|recorded)\//;

type Import = readonly [from: string, to: string];

describe("the product's imports", () => {
  let imports: readonly Import[];
  before(() => {
    imports = PROJECTS.flatMap(importsOf).filter(
      ([from, to]) => isIn(from, "src") && isIn(to, "src") && !TEST_CODE.test(from),
    );
  });
  const broken = (isBroken: (from: string, to: string) => boolean) =>
    imports.filter(([from, to]) => isBroken(from, to)).map(([from, to]) => `${from} → ${to}`);

  it("are all found: values, types, late ones and those of the page", () => {
    const found = broken(() => true);
    for (const known of [
      "src/node/agent/agent.ts → src/node/agent/facts.ts",
      "src/node/agent/agent.ts → src/base/logger.ts",
      "src/commands/cli/commands.ts → src/commands/cli/daemon.ts",
      "src/commands/ui/page/page.tsx → src/commands/ui/page/node-map.tsx",
    ]) {
      assert.ok(found.includes(known), known);
    }
  });

  for (const [folder, rows] of Object.entries(ORDERS)) {
    it(`follow the order of ${folder}`, () => {
      const placeOf = (file: string) => {
        const [name = ""] = file.slice(folder.length + 1).split("/");
        const part = rows.flat().includes(name) ? name : "*";
        const row = rows.findIndex((parts) => parts.includes(part));
        assert.ok(row >= 0, `${folder}/${name} is missing in ORDERS`);
        return { part, row };
      };
      const isAgainstOrder = (from: string, to: string) => {
        if (!isIn(from, folder) || !isIn(to, folder)) return false;
        const [importer, imported] = [placeOf(from), placeOf(to)];
        return importer.part !== imported.part && importer.row <= imported.row;
      };
      assert.deepEqual(broken(isAgainstOrder), []);
    });
  }

  for (const [folder, entry] of Object.entries(ENTRIES)) {
    it(`reach ${folder} only through ${entry}`, () => {
      const isPastEntry = (from: string, to: string) =>
        !isIn(from, folder) && isIn(to, folder) && to !== `${folder}/${entry}`;
      assert.deepEqual(broken(isPastEntry), []);
    });
  }

  for (const [importer, imported] of FORBIDDEN) {
    it(`do not lead from ${importer} to ${imported}`, () => {
      assert.deepEqual(
        broken((from, to) => isIn(from, importer) && isIn(to, imported)),
        [],
      );
    });
  }

  it("give the pure parts of the datapath no access to the host", () => {
    const isPure = (file: string) => PURE.some((folder) => isIn(file, folder));
    assert.deepEqual(
      broken((from, to) => isPure(from) && isIn(to, "src/kernel") && !KERNEL_DATA.test(to)),
      [],
    );
  });

  it("leave netlink's messages and the C libraries to src/kernel", () => {
    const isUser = (file: string) => !isIn(file, "src/kernel") && !isIn(file, "src/lab");
    assert.deepEqual(
      broken((from, to) => isUser(from) && KERNEL_INSIDES.test(to)),
      [],
    );
  });

  it("include no test code", () => {
    assert.deepEqual(
      broken((_, to) => TEST_CODE.test(to)),
      [],
    );
  });

  it("form no circle", () => {
    assert.deepEqual(circlesOf(imports), []);
  });
});

/** The compiler names each file of a project, and below it the files that import it. */
function importsOf(project: string): readonly Import[] {
  const listing = execFileSync(
    join(ROOT, "node_modules/.bin/tsc"),
    ["--project", project, "--listFilesOnly", "--explainFiles", "--locale", "en"],
    { cwd: ROOT, encoding: "utf8", maxBuffer: Number.POSITIVE_INFINITY },
  );
  const imports: Import[] = [];
  let file = "";
  for (const line of listing.split("\n")) {
    if (!line.startsWith(" ")) file = line;
    const importer = /^ +Imported via \S+ from file '([^']+)'/.exec(line)?.[1];
    if (importer !== undefined) imports.push([importer, file]);
  }
  return imports;
}

function circlesOf(imports: readonly Import[]): readonly string[] {
  const byImporter = Map.groupBy(imports, ([from]) => from);
  const visited = new Set<string>();
  const circles = new Set<string>();
  const visit = (file: string, path: readonly string[]) => {
    if (path.includes(file)) circles.add([...path.slice(path.indexOf(file)), file].join(" → "));
    if (visited.has(file)) return;
    visited.add(file);
    for (const [, to] of byImporter.get(file) ?? []) visit(to, [...path, file]);
  };
  for (const file of byImporter.keys()) visit(file, []);
  return [...circles];
}

function isIn(file: string, folder: string): boolean {
  return file.startsWith(`${folder}/`);
}
