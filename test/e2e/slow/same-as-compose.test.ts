/** One project under the real Compose and under `weft deploy`. Its programs may notice only what the guide lists. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { COMPOSE, composeUnavailable, NEWEST_CLI } from "../../../src/lab/docker-clis.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";
import * as project from "./judged-project.ts";

const WAIT = { timeoutMs: 300_000 };
const ROOT = "/opt/judge";
const ENGINE = "DOCKER_HOST=unix:///var/run/docker.sock";

interface Side {
  readonly name: "Compose" | "Weft";
  /** The first deploy, and each later one. */
  readonly first: string;
  readonly deploy: string;
  /** The label of a service's container. */
  readonly labelOf: (service: string) => string;
}

const COMPOSE_SIDE: Side = {
  name: "Compose",
  first: `${ENGINE} docker compose --profile tls up --build --detach`,
  deploy: `${ENGINE} docker compose up --build --detach`,
  labelOf: (service) => `com.docker.compose.service=${service}`,
};
const WEFT: Side = {
  name: "Weft",
  first: "weft deploy --strict --profile tls --copy-untracked",
  deploy: "weft deploy --strict --prune",
  labelOf: (service) => `com.docker.swarm.service.name=shop_${service.replace(".", "-")}`,
};

/** The bold words of each entry in the guide's list. */
function listedInGuide(): readonly string[] {
  const guide = readFileSync(join(REPOSITORY, "docs/guides/compose.md"), "utf8");
  const [, chapter = ""] =
    /^## Differences from Compose\n([^]*?)(?=^## |$(?![^]))/m.exec(guide) ?? [];
  return Array.from(chapter.matchAll(/^\d+\. (?:\*\*(.*?)\*\*)?/gm), ([, words = ""]) => words);
}

/** Each test continues with the state of the one before. */
describe("a project under Compose and under Weft", {
  skip: (await labUnavailable()) ?? composeUnavailable() ?? false,
}, () => {
  let swarm: Swarm;

  async function run(directory: string, script: string, { asOwner = false } = {}) {
    const programs = [join(REPOSITORY, "bin"), dirname(NEWEST_CLI), dirname(process.execPath)];
    const env = {
      PATH: [...programs, "/usr/bin", "/bin"].join(":"),
      HOME: asOwner ? ROOT : "/root",
      DOCKER_HOST: "unix:///run/weft.sock",
      DOCKER_CONFIG: `${ROOT}/docker`,
      // Compose 5 needs a newer buildx than Debian has.
      DOCKER_BUILDKIT: "0",
    };
    const ids = [`--reuid=${project.OWNER}`, `--regid=${project.OWNER}`, "--clear-groups"];
    const shell = ["sh", "-ec", `umask 022; cd ${ROOT}/${directory}\n${script}`];
    const argv = asOwner ? ["setpriv", ...ids, ...shell] : shell;
    const { code, stdout, stderr } = await swarm.manager.exec(argv, { env, ...WAIT });
    return { code, output: stdout + stderr };
  }
  async function ends(status: number, ...call: Parameters<typeof run>): Promise<string> {
    const { code, output } = await run(...call);
    assert.equal(code, status, output);
    return output;
  }
  const edit = (directory: string, script: string) => ends(0, directory, script, { asOwner: true });
  const containerOf = async (side: Side, service: string) =>
    (await swarm.manager.engineOk(["ps", "-qf", `label=${side.labelOf(service)}`])).trim();
  const inside = async (side: Side, service: string, script: string) =>
    await swarm.manager.engineOk(
      ["exec", await containerOf(side, service), "sh", "-c", script],
      WAIT,
    );

  /** Resolves with the lines of each step. */
  async function livedUnder(side: Side): Promise<ReadonlyMap<string, readonly string[]>> {
    const { name: clone } = side;
    const steps = new Map<string, readonly string[]>();
    const hostnames = new Map<string, string>();
    const hasMet = (service: string) => inside(side, service, "test -e /dev/shm/met && echo yes");
    const answer = () => ends(0, clone, `curl -fsm 5 ${swarm.manager.ip}:${project.PORT}/ping`);
    const settle = async () => {
      for (const service of project.SERVICES)
        await until(() => hasMet(service), { what: `${service} to reach its peer`, ...WAIT });
      await until(answer, { what: "an answer at the published port", ...WAIT });
    };
    const look = async (step: string) => {
      await settle();
      const lines: string[] = [];
      for (const service of project.SERVICES) {
        const view = await inside(side, service, project.INSIDE_VIEW);
        // Each side chooses its own host names. A program needs only that a crash keeps its name.
        const compared = view.replace(/^(host name: )(.*)$/m, (_, topic, hostname) => {
          const isKept = step !== "a crash" || hostnames.get(service) === hostname;
          hostnames.set(service, hostname);
          return `${topic}${isKept ? "kept" : "changed"}`;
        });
        lines.push(
          ...compared
            .trim()
            .split("\n")
            .map((line) => `${service} ${line}`),
        );
      }
      steps.set(step, lines);
    };

    await edit(".", `git clone -q -b first origin ${clone}; cd ${clone}; ${project.SET_UP}`);
    await ends(0, clone, side.first);
    await look("the first deploy");
    for (const [service, work] of Object.entries(project.WORK)) await inside(side, service, work);
    await edit(clone, "git config core.fileMode false; git checkout -q main");
    await ends(0, clone, side.deploy);
    await look("a second deploy");
    const startOf = () => inside(side, "app", "cut -d' ' -f22 /proc/1/stat");
    const start = await startOf();
    await swarm.manager.engine([
      "exec",
      await containerOf(side, "app"),
      "sh",
      "-c",
      "kill -KILL $(cat /dev/shm/pid)",
    ]);
    await until(async () => (await startOf()) !== start, { what: "the restart", ...WAIT });
    await look("a crash");
    return steps;
  }

  before(async () => {
    swarm = await Swarm.create({ hosts: 1, images: ["busybox"] });
    await swarm.manager.execOk([
      ...["sh", "-ec"],
      `mkdir -p ${ROOT}/docker/cli-plugins; ln -s ${COMPOSE} ${ROOT}/docker/cli-plugins; chown ${project.OWNER} ${ROOT}`,
    ]);
    await edit(
      ".",
      "git config --global user.name Ada; git config --global user.email ada@example.com; mkdir origin",
    );
    await edit("origin", `${project.FIRST_COMMIT}\ngit branch first\n${project.SECOND_COMMIT}`);
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("differs only in what the guide lists, also after an edit and after a crash", async () => {
    const listed = listedInGuide();
    assert.ok(listed.length <= 10, `the guide lists ${listed.length} differences`);
    const expected = await livedUnder(COMPOSE_SIDE);
    await ends(0, "Compose", `${ENGINE} docker compose --profile tls down --volumes`);
    const found = await livedUnder(WEFT);
    const patterns = Object.entries(project.LISTED).filter(([entry]) => listed.includes(entry));
    for (const [step, ofCompose] of expected) {
      const ofWeft = found.get(step) ?? [];
      const only = (side: string, own: readonly string[], other: readonly string[]) =>
        own.filter((line) => !other.includes(line)).map((line) => `${side} ${line}`);
      const differing = [...only("Compose", ofCompose, ofWeft), ...only("Weft", ofWeft, ofCompose)];
      const unlisted = differing.filter((line) => !patterns.some(([, it]) => it.test(line)));
      assert.deepEqual(unlisted, [], `after ${step}:\n${unlisted.join("\n")}`);
      for (const line of [
        "app name: web.test pong",
        "worker name: shop-app-1 pong",
        "app writable: /html",
      ])
        assert.ok(ofWeft.includes(line), `${line} after ${step}`);
    }
  });

  it("fails a release that would replace the program's file, while the old task serves", async () => {
    const serving = await containerOf(WEFT, "app");
    await inside(WEFT, "app", "echo rows > /data/app.db");
    await edit("Weft", "echo laptop > data/app.db; git add data/app.db");
    assert.match(
      await ends(1, "Weft", WEFT.deploy),
      /\/data\/app\.db, which the program has made.*'weft run shop_app mv /,
    );
    assert.equal(await containerOf(WEFT, "app"), serving);
    assert.equal(await inside(WEFT, "app", "cat /data/app.db"), "rows\n");
    await edit("Weft", "git rm -qf data/app.db");
  });

  it("returns the tracked files in a rollback, and shows no other file in a config", async () => {
    await ends(0, "Weft", "weft rollback shop 1 --force");
    const files = "ls /html; cat /html/shape /html/state.conf /data/app.db /content/config";
    assert.equal(
      await inside(WEFT, "app", files),
      "css\nindex.html\nlink\nshape\nstate.conf\nuploads\none\nmine\nrows\none\nmine\n",
    );
    // The list of configs omits the parts of directories.
    const format = "{{range .Spec.TaskTemplate.ContainerSpec.Configs}}{{.ConfigID}} {{end}}";
    const configs = `docker config inspect --pretty $(docker service inspect -f '${format}' $(docker service ls -q))`;
    assert.doesNotMatch(await ends(0, "Weft", configs), /TOKEN=secret|"config"/);
  });

  it("refuses a clone without .env, an unset variable, and another repository", async () => {
    const refusal = (flags = "") => ends(1, "Weft", `weft deploy --dry-run ${flags}`);
    await edit("Weft", "echo > other.env");
    assert.match(await refusal("--stack shop --env-file other.env"), /TOKEN is not set.* shop_app/);
    await edit("Weft", "cp .env other.env");
    assert.match(
      await refusal("--env-file other.env"),
      /last deployed with \.env, which this deploy lacks/,
    );
    await edit("Weft", "git remote set-url origin git@example.com:team/blog.git");
    assert.match(await refusal(), /last deployed from the repository judge\/origin/);
    await swarm.remove("shop_app", "shop_web-test", "shop_worker", "shop_certbot");
  });

  it("keeps the files of a VOLUME with both commands, and lets them hide no new ones", async () => {
    const build = (version: number) =>
      `printf 'FROM busybox\\nRUN mkdir /www; echo ${version} > /www/page\\nVOLUME /www /rows\\n' | docker build -qt site:${version} -`;
    const service =
      "image: 'site:$IMAGE', init: true, command: sleep 9999, environment: [V], volumes: [/anonymous], deploy: { update_config: { monitor: 1s } }";
    await edit(
      ".",
      `cat > stack.yml <<'END'\n{ version: "3.8", services: { db: { ${service} } } }\nEND`,
    );
    const byDocker = "docker stack deploy --detach=false -c stack.yml rows";
    const byWeft = "weft deploy -f stack.yml --stack rows";
    const inTask = (script: string) => swarm.docker("exec", "rows_db", "sh", "-ec", script);
    await ends(0, ".", `${build(1)}; ${build(2)}; IMAGE=1 ${byDocker}`);
    await inTask("echo a > /anonymous/a; echo b > /rows/b");
    for (const [version, deploy] of [byWeft, byDocker].entries()) {
      await ends(0, ".", `IMAGE=1 V=${version} ${deploy}`);
      assert.equal(await inTask("echo $V; cat /anonymous/a /rows/b"), `${version}\na\nb`);
    }
    assert.match(await ends(1, ".", `IMAGE=2 ${byWeft}`), /other files below its VOLUME \/www/);
  });
});
