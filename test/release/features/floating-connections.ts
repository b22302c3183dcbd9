/** Connections that follow a floating address. */
import assert from "node:assert/strict";
import { until } from "../../../src/lab/until.ts";
import type { Features } from "../installed-cluster.ts";

const FLOATING = "192.168.99.51";
/** Sends two requests on one connection, the second when the file exists, and prints their status lines. */
const TWO_REQUESTS = `
exec 3<>/dev/tcp/${FLOATING}/$0
printf 'HEAD / HTTP/1.1\\r\\nHost: web\\r\\n\\r\\n' >&3
while read -r line <&3 && [ \${#line} -gt 1 ]; do echo "$line"; done
until [ -e /run/moved ]; do sleep 0.1; done
printf 'HEAD / HTTP/1.1\\r\\nHost: web\\r\\nConnection: close\\r\\n\\r\\n' >&3
timeout 60 cat <&3`;

export const FLOATING_CONNECTIONS: Features = {
  async "a connection to a task survives a floating address's move"(cluster) {
    const { n1, n2, client } = cluster;
    const label = `--label weft.publish.floating=${FLOATING}`;
    await cluster.create("web", `-p 8080:80 ${label} --constraint node.hostname==n1 nginx`);
    await cluster.get(`http://${FLOATING}:8080/`);
    await n1.sh(`weft floating move ${FLOATING} n1`);
    await n2.shows("ip -4 -brief address show dev eth0", /^eth0\S* +UP +\S+$/);
    const asking = await client.spawn(["bash", "-c", TWO_REQUESTS, "8080"]);
    const answers = () => asking.output().match(/200 OK/g)?.length;
    await until(() => answers() === 1, { what: "the first answer" });
    await n1.sh(`weft floating move ${FLOATING} n2`);
    await client.execOk(["touch", "/run/moved"]);
    await until(() => !asking.running, { what: "the second answer" });
    assert.equal(answers(), 2, await n2.sh("journalctl -q -u weft -n 10"));
  },
};
