/** `weft deploy` and `weft logs` on a laptop, over a real sshd. They share the lab of compose.test.ts. */
import assert from "node:assert/strict";
import { before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import {
  LAPTOP_HOME,
  LabLaptop,
  type LaptopOptions,
  sshdUnavailable,
} from "../../support/lab-laptop.ts";
import type { Swarm } from "../../support/swarm.ts";

const WAIT = { timeoutMs: 300_000 };
const COMPOSE_FILE = `
x-server: &server
  restart: always
  init: true
  image: notes/app:1
  deploy: { update_config: { monitor: 1s } }
services:
  web:
    <<: *server
    build: .
    command: sh -c 'echo web is up; exec httpd -f -h /www'
    ports: ["\${PORT}:80"]
    volumes: ["./page:/www/index.html:ro", "/etc/hostname:/host:ro"]
  worker:
    <<: *server
    command: /work
    env_file: .env
    volumes: ["\${PWD}/work:/work:ro", "../shared:/shared:ro"]
`;
const OVERRIDE = `
services:
  web: { deploy: { labels: { weft.http.host: notes.test, weft.http.port: 80 } } }
`;
const STACK_FILE = `version: "3.8"
services:
  slots:
    image: busybox
    init: true
    command: sh -c 'echo slot $$SLOT; sleep 1000'
    environment: { SLOT: "{{.Task.Slot}}" }
`;

export function deployCases(swarmOf: () => Swarm): void {
  describe("weft deploy", { skip: sshdUnavailable() ?? false }, () => {
    let swarm: Swarm;
    let laptop: LabLaptop;
    const directory = `${LAPTOP_HOME}/notes`;
    const run = (commands: string, options: LaptopOptions = {}) =>
      laptop.exec(commands, { directory, cli: "newest", ...WAIT, ...options });
    async function succeeds(commands: string, options?: LaptopOptions): Promise<string> {
      const { code, stdout, stderr } = await run(commands, options);
      assert.equal(code, 0, stdout + stderr);
      return stdout;
    }
    const objects = () =>
      succeeds(
        "docker config ls -q | sort; docker network ls -qf scope=swarm | sort; docker service ls -q | sort | xargs -r docker service inspect -f '{{json .Spec}} {{json .PreviousSpec}}'",
      );
    const taskIDs = async (name: string) =>
      (await swarm.tasks(name)).map(({ ID }) => ID).toSorted();
    const page = async () => (await succeeds(`curl -sS http://${swarm.manager.ip}:8095/`)).trim();

    before(async () => {
      swarm = swarmOf();
      laptop = await LabLaptop.of(swarm.lab);
      await laptop.use(swarm.manager);
      const files = {
        "compose.yaml": COMPOSE_FILE,
        "compose.override.yaml": OVERRIDE,
        ".env": "PORT=8095\n",
        Dockerfile: "FROM busybox\nENV VERSION=1\n",
        "real-page": "first\n",
        work: "#!/bin/sh\ncat /shared; exec sleep 1000\n",
        "../shared": "worker is up\n",
      };
      for (const [name, text] of Object.entries(files)) await laptop.write(`notes/${name}`, text);
      await succeeds("chmod 755 work; ln -s real-page page");
    });

    it("changes and builds nothing after a wrong label or path, or in a dry run", async () => {
      const earlier = await objects();
      const withFile = (text: string) => run("weft deploy -f compose.yaml -f -", { stdin: text });
      const label = await withFile(
        "services: { zone: { image: busybox, labels: { weft.http.host: a.test } } }",
      );
      assert.match(
        label.stderr,
        /service notes_zone: .*under deploy.labels.*\nNo service has changed/,
      );
      const path = await withFile(
        'services: { web: { volumes: ["./data:/data:ro", "./work:/w"] } }',
      );
      assert.match(path.stderr, /\.\/data does not exist[^]*\.\/work is writable/);
      const unnamed = await run("weft deploy");
      assert.match(unnamed.stderr, /'weft deploy -f compose.yaml'\n.*-f compose.override.yaml'\n/);
      assert.deepEqual([label.code, path.code, unnamed.code], [1, 1, 1]);
      await succeeds("echo COMPOSE_FILE=compose.yaml:compose.override.yaml >> .env");
      assert.match(
        await succeeds("weft deploy --dry-run"),
        /notes_web +create\n +notes_worker +create\n$/,
      );
      assert.equal(await objects(), earlier);
      assert.equal(await swarm.docker("image", "ls", "-q", "notes/app"), "");
    });

    it("builds, sends the project's files and waits, with one login", async () => {
      const logins = laptop.logins(swarm.manager);
      const printed = await succeeds("weft deploy");
      assert.equal(laptop.logins(swarm.manager) - logins, 1);
      assert.match(printed, /^Cluster: n1, through the Docker context n1 /);
      assert.match(printed, /\nFiles: compose.yaml, compose.override.yaml, .env\n/);
      assert.match(
        printed,
        /notes_web is healthy[^]*Remark: +notes.test: no certificate, because ACME is not enabled/,
      );
      assert.ok(
        printed.endsWith(
          `  notes_web  http://notes.test/\n  notes_web  ${swarm.manager.ip}:8095/tcp (every node)\n`,
        ),
        printed,
      );
      assert.equal(await page(), "first");
      // A registry could have an older image of the file's own name.
      const images = "docker stack services notes --format '{{.Image}}'";
      assert.match(await succeeds(images), /^(weft\.invalid\/notes\/(web|worker):\S+\n){2}$/);
    });

    it("restarts nothing after a build from the cache, and only the reader of a changed file", async () => {
      const [web, worker] = [await taskIDs("notes_web"), await taskIDs("notes_worker")];
      assert.match(
        await succeeds("weft deploy"),
        /notes_web +unchanged\n +notes_worker +unchanged\n/,
      );
      assert.deepEqual(await taskIDs("notes_web"), web);
      assert.match(
        await succeeds("echo second > real-page; weft deploy"),
        /notes_web +change secrets\n +notes_worker +unchanged\n/,
      );
      assert.equal(await page(), "second");
      assert.deepEqual(await taskIDs("notes_worker"), worker);
    });

    it("prints a stack's lines in order, and follows new tasks", async () => {
      const lines = (await succeeds("weft logs notes")).trim().split("\n");
      assert.deepEqual(lines, lines.toSorted());
      assert.deepEqual(lines.map((line) => line.slice(25)).toSorted(), [
        "notes_web.1@n1 | web is up",
        "notes_web.1@n1 | web is up",
        "notes_worker.1@n1 | worker is up",
      ]);
      assert.equal(await succeeds("weft logs notes_web notes_worker --since 0s"), "");
      const follower = await laptop.spawn("exec weft logs notes_worker --follow --tail 1");
      const count = () => follower.output().split("worker is up").length - 1;
      await until(() => count() === 1, { what: "the last line", ...WAIT });
      const logins = laptop.logins(swarm.manager);
      const printed = await succeeds("echo ENV VERSION=2 >> Dockerfile; weft deploy");
      assert.equal(laptop.logins(swarm.manager) - logins, 1);
      assert.match(printed, /notes_web +change .*image.*\n +notes_worker +change .*image/);
      await until(() => count() === 2, { what: "the new task's line", ...WAIT });
      await follower.end();
    });

    it("gives no service the build of another stack, and needs no credential helper", async () => {
      await laptop.write("shared-name/Dockerfile", "FROM busybox\nCOPY version /\n");
      await laptop.write(
        "shared-name/compose.yaml",
        "services: { app: { build: ., image: app, init: true, command: sleep 1000, restart: always, deploy: { update_config: { monitor: 1s } } } }",
      );
      const inProject = (commands: string) => succeeds(`cd ../shared-name; ${commands}`);
      await inProject("echo released > version; weft deploy --stack prod");
      await inProject("echo untested > version; weft deploy --stack staging");
      await inProject("docker service update --quiet --force prod_app");
      assert.equal(await inProject("docker exec prod_app cat /version"), "released\n");
      const broken = `cp -a ~/.docker ~/broken; export DOCKER_CONFIG=~/broken
echo '{"credsStore":"gone","currentContext":"n1"}' > ~/broken/config.json`;
      assert.match(
        await inProject(`${broken}; weft deploy --stack third --dry-run`),
        /third_app +create/,
      );
      await swarm.remove("prod_app", "staging_app");
    });

    it("fails with the verdict on a broken version", async () => {
      const { code, stdout } = await run(
        "printf '#!/bin/sh\\necho no database; exit 3\\n' > work; weft deploy",
      );
      assert.match(stdout, /notes_worker has failed:[^]*no database/);
      assert.match(
        stdout,
        /Release 4 has failed: notes_worker: .*\nThe services are back at release 3/,
      );
      assert.equal(code, 1);
      assert.match(
        await succeeds("weft releases notes"),
        /\n4 .* failed, undone.*\n3 \* .* good\n/,
      );
      const unread = await run("set -o pipefail; weft deploy --wait 1s | true");
      assert.match(unread.stderr, /Waiting:/);
      assert.notEqual(unread.code, 0);
    });

    it("returns to an earlier release without the project", async () => {
      const rollBack = (flag: string) => succeeds(`cd /; weft rollback notes 1 ${flag}`);
      assert.match(await rollBack("--dry-run"), /back to release 1\n +notes_web +change .*secrets/);
      assert.equal(await page(), "second");
      assert.match(await rollBack(""), /\nRelease 6\n[^]*notes_worker is healthy/);
      assert.equal(await page(), "first");
    });

    it("takes a stack file as Docker's CLI does, and prunes only when asked", async () => {
      await laptop.write("notes/stack.yml", `\uFEFF${STACK_FILE.replaceAll("\n", "\r\n")}`);
      await succeeds("docker stack deploy -c stack.yml notes", { cli: "debian" });
      const refused = await run("weft deploy -f stack.yml --prune");
      assert.match(refused.stderr, /it was last deployed from compose.yaml/);
      const deploy = (flag: string) =>
        succeeds(`weft deploy -f stack.yml --stack notes ${flag}`, { cli: "debian" });
      assert.match(
        await deploy("--dry-run"),
        /notes_slots +unchanged\n +notes_web +not in the file; --prune/,
      );
      assert.match(await deploy("--prune"), /notes_web +remove\n/);
      assert.match(await succeeds("weft logs notes"), /^\S+ notes_slots.1@n1 \| slot 1\n$/);
    });

    it("refuses a stack file that needs Compose, whatever its comments say", async () => {
      const dryRun = (keys: string, cli: "debian" | "newest") =>
        run("weft deploy -f - --stack notes --dry-run", { stdin: STACK_FILE + keys, cli });
      for (const cli of ["debian", "newest"] as const) {
        for (const [keys, reason] of [
          ["    mem_limit: 64m\n", /mem_limit/],
          ["    user: $PORT\n", /variables of \.env/],
          [`    volumes: ["./work:/w:ro"] # ${directory}/work\n`, /lack the path \.\/work/],
        ] as const) {
          const { code, stderr } = await dryRun(keys, cli);
          assert.match(stderr, reason);
          assert.match(stderr, /remove 'version' to have it read as a Compose file/);
          assert.equal(code, 1);
        }
        assert.match((await dryRun("# $PORT, ~/\n", cli)).stdout, /notes_slots +unchanged/);
        const failed = await dryRun("    secrets: [s]\nsecrets: { s: { external: true } }\n", cli);
        assert.match(failed.stderr, /^weft deploy: .*secret not found: s\n/);
      }
    });

    it("says what Ctrl-C leaves behind", async () => {
      await laptop.write(
        "notes/stack.yml",
        `${STACK_FILE}    deploy: { placement: { constraints: [node.id==none] } }\n`,
      );
      const deploy = await laptop.spawn("echo $$ > pid; exec weft deploy -f notes/stack.yml");
      await until(() => deploy.output().includes("waiting: "), { what: "the wait", ...WAIT });
      await succeeds("kill -INT $(cat ../pid)");
      await until(() => deploy.output().includes("interrupted. The cluster continues"), {
        what: "its last line",
        ...WAIT,
      });
      await swarm.remove("notes_slots");
    });

    it("lets 'weft compose convert --strict' pass only the paths that reach the nodes", async () => {
      const logins = laptop.logins(swarm.manager);
      assert.match(await succeeds("weft compose convert --strict"), /"file": ".*\/notes\/page"/);
      const old = await run("weft compose convert", { cli: "debian" });
      assert.match(old.stderr, /needs Docker's CLI 23 or later/);
      assert.equal(laptop.logins(swarm.manager), logins);
      await succeeds("sed -i /COMPOSE_FILE/d .env");
      for (const command of [
        "cd ..; weft compose convert -f notes/compose.yaml",
        "mkdir sub; cd sub; weft compose convert",
      ])
        assert.match(await succeeds(command), /"file": ".*\/notes\/page"/);
      const stdin = 'services: { web: { volumes: ["./work:/writable"] } }';
      const { code, stderr } = await run("weft compose convert --strict -f compose.yaml -f -", {
        stdin,
      });
      assert.match(stderr, /Not converted:\n +services.web.volumes\[\/writable\]\n.*Add :ro/);
      assert.equal(code, 1);
    });
  });
}
