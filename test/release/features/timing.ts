/** Start order and schedules. */
import { type Features, SLEEP } from "../installed-cluster.ts";

const CREATE = "docker service create -d --name";

export const TIMING: Features = {
  async "a service starts after a job"({ n1 }) {
    await n1.sh(`${CREATE} app --label weft.after=migrate ${SLEEP}`);
    await n1.shows("docker service ps --no-trunc app", /Pending.*waits for migrate/);
    await n1.sh(`${CREATE} migrate --mode replicated-job busybox true`);
    await n1.shows("docker service ps app", /Running +Running/);
  },

  async "a job has a schedule in a time zone, and runs by hand"({ n1 }) {
    const labels = "--label weft.schedule=@yearly --label weft.schedule.zone=Asia/Tokyo";
    await n1.sh(`docker service create --name report --mode replicated-job ${labels} busybox true`);
    await n1.shows("weft why report", /no run yet, next run \d+-01-01 00:00 \(Asia\/Tokyo\)/);
    await n1.sh("docker service update --force report");
    await n1.shows("docker service ps report", /Complete +Complete/);
  },
};
