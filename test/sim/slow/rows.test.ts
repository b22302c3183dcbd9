import "../cluster/platform/install.ts";
import assert from "node:assert/strict";
import { test } from "node:test";
import { replayLine } from "../../runs/replay-line.ts";

// The product has to load after the platform.
const { play } = await import("../rows/play.ts");
const { failureText } = await import("../cluster/report.ts");

const SEEDS = 5;
const ON_N2 = "drain:n1 drain:n3 deploy activate:n1 activate:n3";

/** Reduced failures. A seed draws other steps when the list of actions changes. */
const MISTAKES = {
  "a renamed service": "stay replicated deploy rename reboot:n1 deploy-prune",
  "a renamed service that may leave":
    "leave replicated deploy rename reboot:n1 drain:n1 deploy-prune",
  "a snapshot in which the running twin still waits": `stay replicated ${ON_N2} rename snapshot deploy-prune revert:n1`,
  "scaling up and down in a drain": `stay replicated ${ON_N2} drain:n2 scale-2 scale-1 activate:n2`,
  "a manager from a snapshot": `stay replicated ${ON_N2} snapshot move:n3 revert:n1`,
  "a worker's record that is older than its disk": `stay replicated ${ON_N2} snapshot move:n3 move:n2 revert-state:n2`,
  "a manager's record that is older than its disk": `stay replicated ${ON_N2} move:n1 snapshot move:n2 move:n1 revert-state:n1`,
  "a move back that only its source has recorded":
    "stay replicated deploy move:n2 snapshot move:n1 revert-state:n1",
  "a backup in which the newer copy's node is down": `stay replicated ${ON_N2} off:n3 backup start:n3 move:n3 off:n3 restore wait start:n3`,
  "a forced cluster on a lagging manager": `stay replicated ${ON_N2} promote off:n3 move:n1 force:n3 start:n2 start:n1`,
  "a backup that is older than the service": `stay replicated backup ${ON_N2} restore-deploy wait start:n2`,
  "a repair after a power cut that follows the first copy": "stay replicated deploy wait repair",
  "a drain beside an unreported node": `leave replicated backup ${ON_N2} restore-deploy wait drain:n1 activate:n1 drain:n3`,
  "a move while a disk is missing": "leave replicated deploy move:n2 unmount:n2 move:n3",
  "a drain of the last node": "leave replicated drain:n1 deploy stop-weft:n2 drain:n1 drain:n3",
  "a new name while no node takes the task":
    "leave replicated drain:n1 deploy stop-weft:n2 drain:n3 rename-stack",
  "a snapshot beside a silent node":
    "leave replicated deploy snapshot move:n3 stop-weft:n3 revert:n1",
  "a global service's missing disk": "stay global deploy unmount:n2 mount:n2",
  "a global service's new name without its disk":
    "stay global backup deploy restore unmount:n3 rename-stack",
  "scaling up and down without the disk": `stay replicated ${ON_N2} unmount:n2 scale-2 scale-1`,
  "a second scale-up after a replica has served alone": `stay replicated ${ON_N2} drain:n2 scale-2 scale-1 scale-2 activate:n2 scale-1`,
  "a reinstalled host with a volume made by hand": `stay replicated ${ON_N2} reinstall-create:n2 mount:n2`,
  "a move's source that is reinstalled": `stay replicated ${ON_N2} move:n3 reinstall:n2 wait`,
  "a move back to a reinstalled source": `stay replicated ${ON_N2} move:n3 reinstall:n2 move:n2`,
  "a reinstalled source whose disk returns": `stay replicated ${ON_N2} move:n3 reinstall:n2 mount:n2 drain:n3`,
  "a global service's reinstalled host": "stay global deploy reinstall:n2 mount:n2",
  "a bound disk that is away": `stay replicated bind ${ON_N2} unmount:n2 mount:n2`,
  "a pruned volume that binds a disk": `stay replicated bind ${ON_N2} drain:n2 prune:n2 activate:n2`,
  "a pruned volume whose bound disk is away": `stay replicated bind ${ON_N2} drain:n2 prune:n2 unmount:n2 activate:n2 mount:n2`,
  "a reinstalled host with its bound disk": "stay global bind deploy reinstall:n3 mount:n3",
  "an old copy below a disk that is away": `stay replicated ${ON_N2} new-disk:n2 unmount:n2 mount:n2`,
  "an archive in place of a pruned volume": `stay replicated ${ON_N2} tar:n2 drain:n2 prune:n2 activate:n2 untar:n2`,
  "a volume that is moved by hand": `stay replicated ${ON_N2} move-by-hand:n3`,
  "a move by hand and back": `leave replicated ${ON_N2} move-by-hand:n3 move-by-hand:n2`,
  "a move by hand beside a stray copy": `stay replicated ${ON_N2} stray-copy:n1 move-by-hand:n3`,
  "a stray copy in a drain": `stay replicated ${ON_N2} stray-copy:n3 drain:n2 activate:n2`,
};

async function pass(seed: number, words?: readonly string[]): Promise<void> {
  const played = await play(seed, words);
  if (played.error !== undefined)
    assert.fail(`${failureText(played)}\n${replayLine(["rows", seed, ...played.words])}`);
  assert.ok(played.counts.has("rows"), "the database has never run");
}

for (const [mistake, words] of Object.entries(MISTAKES)) {
  const [policy = "", mode = "", ...steps] = words.split(" ");
  test(`${mistake} hides no row, and causes no false alarm`, () => pass(1, words.split(" ")));
  // `weft volume move` copies no bind mount.
  if (!steps.some((step) => step === "bind" || step.startsWith("move:")))
    test(`the same with a bind mount: ${mistake}`, () =>
      pass(1, [policy, mode, "bind-mount", ...steps]));
}

for (let seed = 1; seed <= SEEDS; seed++)
  test(`the operator of seed ${seed} loses no row unnoticed`, () => pass(seed));
