/** A project's directories and unnamed volumes in `weft deploy`. They share the lab and the laptop of deploy-cases.ts. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { LAPTOP_HOME, type LabLaptop } from "../../support/lab-laptop.ts";
import type { Swarm } from "../../support/swarm.ts";

const SERVER = `x-server: &server
  { image: busybox, init: true, restart: always, command: sleep 9999, deploy: { update_config: { monitor: 1s } } }`;
const PATHS = `${SERVER}
services:
  app:
    <<: *server
    user: "1000"
    volumes: ["./conf:/conf", "./site/uploads:/uploads", "$HOME/key:/key:ro", "/run/wiki/new:/new"]
  web:
    <<: *server
    volumes: ["./site:/home:ro", "./conf:/conf:ro"]
`;
const FILES = `mkdir -p conf/sub site/uploads site/void; echo one > conf/sub/a; echo old > conf/old
printf '#!/bin/sh\\necho runs' > site/run; chmod +x site/run; ln -s run site/link; touch site/empty
echo hush > ~/key; chmod 600 ~/key; git init -q; git add conf; echo laptop > conf/state`;
const UNNAMED = `${SERVER}
services:
  db: { <<: *server, image: with-volume, environment: [V], volumes: [/anonymous] }
`;

export function projectPathCases(of: () => { swarm: Swarm; laptop: LabLaptop }): void {
  const runIn = (project: string, commands: string) =>
    of().laptop.exec(commands, {
      directory: `${LAPTOP_HOME}/${project}`,
      cli: "newest",
      timeoutMs: 300_000,
    });
  async function succeedsIn(project: string, commands: string): Promise<string> {
    const { code, stdout, stderr } = await runIn(project, commands);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  }
  const inTask = (service: string, script: string) =>
    of().swarm.docker("exec", service, "sh", "-ec", script);

  it("sends a project's directories, and keeps what its services write there", async () => {
    const { swarm, laptop } = of();
    await laptop.write("wiki/compose.yaml", PATHS);
    await succeedsIn("wiki", `umask 022; ${FILES}`);
    const stopped = await runIn("wiki", "weft deploy");
    assert.match(stopped.stderr, /\.\/conf has 1 file that Git does not track: state\./);
    const [, wayOut = ""] = /empty volume: '(.*)'/.exec(stopped.stderr) ?? [];
    const plan = await succeedsIn("wiki", `${wayOut}; weft deploy --strict`);
    assert.match(plan, /\.\/conf: the volume .*; 2 tracked files over it.*; 1 other file not sent/);
    assert.match(plan, /\.\/site\/uploads: the volume .*, new and empty/);
    assert.match(plan, /~\/key: 1 file of the release, read-only, as a secret/);
    const app = "echo row > /conf/sub/row; echo photo > /uploads/photo; cat /key; ls /conf /new";
    assert.equal(await inTask("wiki_app", app), "hush\n/conf:\nold\nsub\n\n/new:");
    const web =
      "/home/link; ls /home; cat /home/uploads/photo /conf/sub/*; ! touch /home/x /conf/x";
    assert.equal(
      await inTask("wiki_web", web),
      "runs\nempty\nlink\nrun\nuploads\nvoid\nphoto\none\nrow",
    );
    assert.match(
      await succeedsIn("wiki", "weft deploy"),
      /wiki_app +unchanged\n +wiki_web +unchanged/,
    );
    await succeedsIn("wiki", "echo two > conf/sub/a; git rm -qf conf/old; weft deploy");
    assert.equal(await inTask("wiki_app", "cat /conf/sub/* /uploads/*"), "two\nrow\nphoto");
    await swarm.remove("wiki_app", "wiki_web");
  });

  it("keeps the files of unnamed volumes, also those of a service that Docker's CLI has deployed", async () => {
    const { swarm, laptop } = of();
    await swarm.docker("create", "--name", "no-volume", "busybox");
    await swarm.docker("commit", "--change", "VOLUME /declared", "no-volume", "with-volume");
    await laptop.write("rows/compose.yaml", UNNAMED);
    await succeedsIn("rows", "weft compose convert | docker stack deploy --detach=false -c - rows");
    await inTask("rows_db", "echo a > /anonymous/rows; echo b > /declared/rows");
    for (const version of [1, 2]) {
      const plan = await succeedsIn("rows", `V=${version} weft deploy --strict`);
      assert.match(plan, /\/declared of rows_db: the volume rows_db-declared-/);
      const read = "echo $V; cat /anonymous/rows /declared/rows";
      assert.equal(await inTask("rows_db", read), `${version}\na\nb`);
    }
    await swarm.remove("rows_db");
  });
}
