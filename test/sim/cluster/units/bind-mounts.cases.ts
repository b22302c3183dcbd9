/** A replica without a constraint has written files into a bind mount of n2, and n1 has a directory of that path. */
import assert from "node:assert/strict";
import { EXIT, exitStatusOf } from "../../../../src/commands/cli/reports/why-text.ts";
import type { WhyAnswer } from "../../../../src/daemon/api/weft/reports/why-answer.ts";
import type { SimNode } from "../node.ts";
import { setAvailability } from "../operations/nodes.ts";
import { update } from "../operations/operation.ts";
import { create, scale, setImage } from "../operations/services.ts";
import type { ServiceSpec } from "../operations/specs.ts";
import type { Stage } from "../run.ts";
import { scenario } from "../scenario.ts";

const SIZE = { nodes: 2, managers: 1 };
const Image = "quick:latest";
const Mounts = [{ Type: "bind", Source: "/srv", Target: "/srv" }];
const STEP_MS = 10_000;
const WAITS = /waits for n2, which has its directory \/srv.*:ro.*weft\.failover\.after=0/;
const LACKS = /runs without its data, which is in directory \/srv on n2/;

async function written({ cluster, random, converge }: Stage, policy: string, Labels = {}) {
  const [n1, n2] = cluster.nodes as [SimNode, SimNode];
  const wait = (ms = STEP_MS) => cluster.world.sleep(ms);
  const then = (command: Promise<unknown>) => command.then(() => wait());
  const set = (node: SimNode, to: string) => then(setAvailability(cluster, random, node, to));
  const deploy = () =>
    then(
      create(cluster, random, {
        Name: "files1",
        Labels,
        TaskTemplate: { ContainerSpec: { Image, Mounts } },
        Mode: { Replicated: { Replicas: 1 } },
      }),
    );
  await converge();
  await cluster.ask(n1, "POST", `/weft/volumes/policy?name=${policy}`);
  for (const { engine } of [n1, n2]) engine.directories.make("/srv");
  await set(n1, "pause");
  await deploy();
  await set(n1, "active");
  return {
    n1,
    n2,
    wait,
    set,
    deploy,
    scale: (replicas: number) => then(scale(cluster, random, "files1", replicas)),
    update: () => then(setImage(cluster, random, "files1", Image)),
    constrain: (...Constraints: string[]) =>
      then(
        update<ServiceSpec>(cluster, random, "/services/files1", (spec) => ({
          ...spec,
          TaskTemplate: { ...spec.TaskTemplate, Placement: { Constraints } },
        })),
      ),
    remove: () => then(cluster.ask(n1, "DELETE", "/services/files1")),
    forget: () => then(cluster.ask(n1, "POST", "/weft/volumes/forget?volume=/srv&node=n2")),
    /** Without a problem, `weft why` has to pass. */
    async expect(hosts: string, problem?: RegExp) {
      const answer = await cluster.ask<WhyAnswer>(n1, "GET", "/weft/why?name=files1");
      const causes = answer.Services.flatMap(({ Causes }) => Causes);
      const text = causes.map(({ Problem, Fix }) => `${Problem}. ${Fix}`).join(" | ");
      const running = cluster.programs.filter(({ isListening }) => isListening);
      assert.equal(String(running.map(({ host }) => host.name).sort()), hosts, text);
      assert.equal(exitStatusOf(answer), problem ? EXIT.wrong : EXIT.well, text);
      if (problem) assert.match(text, problem);
    },
  };
}

scenario("bind mounts: a replica that stays returns to its files", SIZE, async (stage) => {
  const it = await written(stage, "stay");
  await assert.rejects(it.forget(), /a task uses directory \/srv/);
  await it.set(it.n2, "drain");
  await it.expect("", WAITS);
  await it.set(it.n2, "active");
  await it.expect("n2");
  await it.update();
  await it.scale(0);
  await it.scale(1);
  await it.expect("n2");
  await it.remove();
  await it.deploy();
  await it.expect("n2");
  await it.scale(2);
  await it.expect("n1,n2");
  await it.set(it.n2, "drain");
  await it.expect("n1", WAITS);
});

scenario("bind mounts: a replica that stays waits for a dead node", SIZE, async (stage) => {
  const it = await written(stage, "stay");
  it.n2.powerOff();
  await it.wait(55_000);
  await it.expect("", WAITS);
  it.n2.powerOn();
  await it.wait(30_000);
  await it.expect("n2");
  it.n2.powerOff();
  await it.wait(60_000);
  await it.expect("", /weft\.failover\.after=0.*run 'weft volume forget \/srv n2'/);
  await it.forget();
  await it.expect("n1");
  it.n2.powerOn();
  await it.wait(30_000);
  await it.expect("n1");
});

scenario("bind mounts: a new constraint waits for the files or 'forget'", SIZE, async (stage) => {
  const it = await written(stage, "stay");
  await it.constrain("node.hostname==n1");
  await it.expect("n2", WAITS);
  await it.scale(0);
  await it.forget();
  await it.scale(1);
  await it.expect("n1");
});

scenario("bind mounts: another host's files are no copy with leave", SIZE, async (stage) => {
  const it = await written(stage, "leave");
  it.n1.engine.setFiles("/srv", true);
  await it.set(it.n2, "drain");
  await it.expect("n1", /^(?!.*move --from).*without its data: directory \/srv also exists on n2/);
});

scenario("bind mounts: a replica takes another host's files on request", SIZE, async (stage) => {
  const it = await written(stage, "stay");
  it.n1.engine.setFiles("/srv", true);
  await it.set(it.n2, "drain");
  await it.expect("", /waits for n2.*run 'weft volume return \/srv n1'/);
  await stage.cluster.ask(it.n1, "POST", "/weft/volumes/return?volume=/srv&node=n1");
  await it.wait();
  await it.expect("n1");
  await it.set(it.n2, "active");
  await it.scale(0);
  await it.scale(1);
  await it.expect("n1");
});

scenario("bind mounts: a replica returns when a task's end makes room", SIZE, async (stage) => {
  const { cluster, random } = stage;
  const it = await written(stage, "stay");
  const Ports = [{ TargetPort: 80, PublishedPort: 8080, PublishMode: "host" }];
  const publish = (name: string, EndpointSpec: { Ports: readonly object[] }) =>
    update<ServiceSpec>(cluster, random, `/services/${name}`, (spec) => ({
      ...spec,
      EndpointSpec,
    }));
  await it.scale(0);
  await publish("files1", { Ports });
  await create(cluster, random, {
    Name: "web1",
    TaskTemplate: { ContainerSpec: { Image }, Placement: { Constraints: ["node.hostname==n2"] } },
    Mode: { Replicated: { Replicas: 1 } },
    EndpointSpec: { Ports },
  });
  await it.wait();
  await it.scale(1);
  await it.expect("n2", WAITS);
  // The task with the port ends, and stays in its service's history.
  await publish("web1", { Ports: [] });
  await it.wait();
  await it.expect("n2,n2");
});

scenario("bind mounts: an empty start is a problem until 'forget'", SIZE, async (stage) => {
  const it = await written(stage, "leave");
  await it.set(it.n2, "drain");
  await it.update();
  await it.expect("n1", LACKS);
  await it.forget();
  await it.set(it.n2, "active");
  await it.scale(2);
  await it.expect("n1,n2");
});

scenario("bind mounts: a label limits only the wait for a dead node", SIZE, async (stage) => {
  const it = await written(stage, "stay", { "weft.failover.after": "1m" });
  await it.set(it.n2, "drain");
  await it.expect("", WAITS);
  await it.set(it.n2, "active");
  it.n2.powerOff();
  await it.wait(90_000);
  await it.expect("n1", LACKS);
});

scenario("bind mounts: a cache never waits", SIZE, async (stage) => {
  const it = await written(stage, "stay", { "weft.failover.after": "0" });
  await it.set(it.n2, "drain");
  await it.expect("n1");
});
