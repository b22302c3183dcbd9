/**
 * Records a manager's files and backup, and a worker's records of its volumes, for recorded-files.test.ts. Run it when a
 * format changes, with the commit that wrote it: `node src/daemon/recorded/record.ts COMMIT`, as root.
 */
import { cp, mkdir, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import {
  createOneOfEach,
  createProtected,
  EarlierVersion,
} from "../../../test/support/earlier-version.ts";
import { Swarm } from "../../../test/support/swarm.ts";
import { COMPOSE, NEWEST_CLI } from "../../lab/docker-clis.ts";
import { Lab } from "../../lab/lab.ts";
import { until } from "../../lab/until.ts";
import { ImageArchives } from "../../node/agent/images/image-archives.ts";

const STATE = ["store", "certificates", "node.json", "agent", "keeper"];
const RUNNING = ["/run/weft/gossip-keys.json", "/run/weft/datapath.json"];
const BACKUP = "/run/cluster.backup";
const BOUND = "/var/lib/files";
/** The project to record. It has a build and a pack. The image has no program, so a task of it fails. */
const PROJECT = `
name: notes
services:
  site:
    build: .
    command: [missing]
    volumes: ["./pages:/pages:ro"]
    deploy: { replicas: $REPLICAS, restart_policy: { delay: 1s } }
`;
/** The script that makes two good releases, and a failed one. */
const DEPLOYS = `
mkdir -p /opt/notes/pages; cd /opt/notes; cat >compose.yaml
printf 'FROM scratch\\nCOPY note /\\n' >Dockerfile
for text in first second; do
  echo "$text note" >note; echo "$text page" >pages/index.html
  REPLICAS=0 weft deploy
done
! REPLICAS=1 weft deploy
`;

const [commit = "HEAD"] = process.argv.slice(2);
const target = new URL(`${commit}/`, import.meta.url).pathname;
await using version = await EarlierVersion.extract(commit);
await using swarm = new Swarm(await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] }));
await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program: version.program })));
await swarm.form();
await createOneOfEach(swarm, 8080);
await swarm.answering(8080);
await createProtected(swarm);
for (const [name, address] of [
  ["inner", "127.0.0.2"],
  ["outer", "127.0.0.3"],
]) {
  const port = ["--publish=8081:80", `--label=weft.publish.address=${address}`];
  await swarm.docker("service", "create", "-d", `--name=${name}`, "--replicas=0", ...port, "nginx");
}
await swarm.host(2).execOk(["sh", "-c", `mkdir ${BOUND} && touch ${BOUND}/rows`]);
const mounts = ["--mount=src=data,dst=/data", `--mount=type=bind,src=${BOUND},dst=/files`];
await swarm.create("db", ...mounts, "--constraint=node.role==worker", "nginx");
const { manager } = swarm;
const builds = await deployProject();
await swarm.meshApplied();
await manager.execOk([version.program, "volume", "policy", "stay"]);
await manager.execOk([version.program, "backup", BACKUP]);
await cp(manager.path(BACKUP), new URL(`backups/${commit}.backup`, import.meta.url));
await manager.stopDaemon();
await rm(target, { recursive: true, force: true });
await mkdir(target, { recursive: true });
for (const name of STATE) {
  await cp(manager.path(join("/var/lib/weft", name)), join(target, name), { recursive: true });
}
for (const path of RUNNING) await cp(manager.path(path), join(target, basename(path)));
await cp(swarm.host(2).path("/var/lib/weft/volumes.json"), join(target, "volumes.json"));
await rm(join(target, "keeper/keeper.log"));
// The other archives are too large for the repository.
await new ImageArchives(join(target, "agent/images")).retain((id) => builds.includes(id));

/** Deploys the project. Resolves with the IDs of its builds, once the manager has their archives. */
async function deployProject(): Promise<readonly string[]> {
  const programs = [version.program, NEWEST_CLI, COMPOSE].map(dirname).join(":");
  // Compose needs a newer buildx than Debian has.
  const env = { DOCKER_HOST: "unix:///run/weft.sock", DOCKER_BUILDKIT: "0" };
  const script = `PATH=${programs}:$PATH; ${DEPLOYS}`;
  await manager.execOk(["sh", "-ec", script], { env, stdin: PROJECT, timeoutMs: 600_000 });
  const list = ["image", "ls", "--quiet", "--no-trunc", "weft.invalid/notes/site"];
  const imageIDs = (await manager.engineOk(list)).trim().split("\n");
  const archives = new ImageArchives(manager.path("/var/lib/weft/agent/images"));
  await until(() => imageIDs.every((id) => archives.has(id)), { what: "the archives" });
  return imageIDs;
}
