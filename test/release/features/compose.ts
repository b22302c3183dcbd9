/** `weft compose convert`, `weft deploy` and `weft logs`. */
import assert from "node:assert/strict";
import { COMPOSE, composeUnavailable, NEWEST_CLI } from "../../../src/lab/docker-clis.ts";
import type { Features } from "../installed-cluster.ts";

const PLUGINS = "/usr/local/lib/docker/cli-plugins";
/** A Compose project needs a newer CLI than Debian 12 has. */
const CLI = "/usr/local/bin/docker";
const PROJECT = `
services:
  first: { image: nginx, restart: always }
  web: { image: nginx, ports: ["$PORT:80"], mem_limit: 64m, shm_size: 1m, depends_on: [first] }
`;
const BUILT = `
services:
  web: { build: ., ports: ["8080:80"], volumes: ["./note:/note:ro"], deploy: { mode: global } }
`;

export const COMPOSE_FILES: Features = {
  async "a Compose project is converted and deployed"(cluster, t) {
    const reason = composeUnavailable();
    if (reason !== undefined) return t.skip(reason);
    const { n1 } = cluster;
    await n1.sh(`mkdir -p ${PLUGINS}; echo PORT=8080 > /tmp/shop.env`);
    await n1.copy(COMPOSE, `${PLUGINS}/docker-compose`);
    await n1.copy(NEWEST_CLI, CLI);
    await n1.sh(`chmod +x ${PLUGINS}/docker-compose ${CLI}`);
    const convert = "weft compose convert -f - -p shop --env-file /tmp/shop.env --strict";
    await n1.sh(`${convert} | docker stack deploy -c - shop`, { stdin: PROJECT });
    await cluster.answering(8080);
    assert.match(await n1.sh("docker service inspect shop_web"), /"weft.after": "first"/);
    await n1.sh(`docker stack rm shop; rm ${PLUGINS}/docker-compose ${CLI}`);
  },

  async "a project is built, deployed with its files, and read in its logs"(cluster, t) {
    const reason = composeUnavailable();
    if (reason !== undefined) return t.skip(reason);
    const { n1 } = cluster;
    await n1.sh(`mkdir -p ${PLUGINS} /tmp/notes`);
    await n1.copy(COMPOSE, `${PLUGINS}/docker-compose`);
    await n1.copy(NEWEST_CLI, CLI);
    await n1.sh(`chmod +x ${PLUGINS}/docker-compose ${CLI}`);
    const files = "echo FROM nginx > Dockerfile; echo note > note; cat > compose.yaml";
    await n1.sh(`cd /tmp/notes; ${files}`, { stdin: BUILT });
    // Compose 5 needs a newer buildx than Debian has.
    const printed = await n1.sh("cd /tmp/notes; DOCKER_BUILDKIT=0 weft deploy");
    assert.match(printed, /notes_web is healthy[^]*:8080\/tcp \(every node\)/);
    await cluster.answering(8080);
    assert.match(await n1.sh("docker service inspect notes_web"), /"SecretName": "notes_note-/);
    assert.match(await n1.sh("weft logs notes"), /notes_web@n1 \| /);
    assert.match(await n1.sh("weft releases notes"), /\n1 \* .* good/);
    await n1.sh(`docker stack rm notes; rm ${PLUGINS}/docker-compose ${CLI}`);
  },
};
