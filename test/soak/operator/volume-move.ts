/** `weft volume move` of the database's volume. The checks then look for each committed row. */
import assert from "node:assert/strict";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";
import type { Life } from "../life.ts";
import type { Operation } from "../operations.ts";
import { planned } from "./deploys.ts";

const VOLUME = "data_rows";
const WAIT = { timeoutMs: 300_000 };

/** The old copy stays in half of the moves, so later operations meet a stale one. */
export function moveVolume(life: Life, keepsOldCopy: boolean): Operation {
  return planned(
    `move the database's volume, and ${keepsOldCopy ? "keep" : "delete"} the old copy`,
    async () => {
      const { lab, manager, program } = life.cluster;
      // Released versions lack the command.
      if (!(await manager.exec([program, "volume", "--help"])).stdout.includes("volume move"))
        return;
      const home = async () =>
        (await new Swarm(lab).converged("data_db"))[0]?.host ?? assert.fail();
      const source = await home();
      const target = lab.host(((lab.hosts.indexOf(source) + 1) % lab.hosts.length) + 1);
      await manager.execOk([program, "volume", "move", VOLUME, target.name], WAIT);
      assert.equal((await home()).name, target.name);
      if (keepsOldCopy) return;
      // The manager may have the previous release, which lacks `weft volume rm`.
      const removal = `docker ps -aqf volume=${VOLUME} | xargs -r docker rm && docker volume rm ${VOLUME}`;
      await until(() => source.execOk(["sh", "-c", removal]), {
        what: "the old copy's removal",
      });
    },
  );
}
