/** Three etcd replicas without volumes find each other by DNS. A new one replaces the members that do not answer. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { listOf, recordOf } from "../../../src/base/data/decode.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { addressesOf, request } from "../clients/dialogue.ts";
import { Ledger } from "../clients/ledger.ts";
import { imageOf, type Program, SUBNET_PREFIX } from "../program.ts";

const ETCD = join(REPOSITORY, ".weft-lab/etcd");
const REPLICAS = 3;

const START = String.raw`
own=$(ip -o -4 address | grep -o 'inet ${SUBNET_PREFIX}\.[0-9]*' | cut -c6-)
answers() { timeout 3 wget -qO- "$1/version" >/dev/null; }
control() { etcdctl --endpoints "$peer:2379" "$@"; }
serve() {
  exec '${ETCD}' --name "http://$own:2380" --data-dir /data --log-level warn \
    --initial-cluster-state "$1" --initial-cluster "$(echo "$2" | sed 's/.*/&=&/' | paste -sd,)" \
    --listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls "http://$own:2380" \
    --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$own:2379" \
    --heartbeat-interval 200 --election-timeout 2000
}
enter() {
  members=$(control member list) || return
  # A member has no client URL before its first start.
  echo "$members" | grep -qF "//$own:2380, ," && serve existing "$(echo "$members" | awk -F', ' '{ print $4 }')"
  for member in $(echo "$members" | awk -F', ' '$5 { print $1 "," $4 }'); do
    answers "$(echo "$member" | cut -d, -f2)" || control member remove "$(echo "$member" | cut -d, -f1)" || return
  done
  control member add "$own" --peer-urls "http://$own:2380"
}
while sleep 1; do
  tasks=$(getent ahostsv4 tasks.etcd | cut -d' ' -f1 | sort -u)
  for peer in $tasks; do
    if answers "http://$peer:2379"; then enter; continue 2; fi
  done
  # DNS lists only healthy tasks, so the founders of a cluster count as healthy.
  touch /tmp/founder
  [ "$(echo "$tasks" | wc -l)" != ${REPLICAS} ] || serve new "$(echo "$tasks" | sed 's#.*#http://&:2380#')"
done`;

export const etcd: Program = {
  name: "etcd",
  image: imageOf(START, { programs: { [ETCD]: "etcd-server", "/usr/bin/etcdctl": "etcd-client" } }),
  // A published port rules out dnsrr. The clients use the tasks' addresses, which need no IPVS.
  stack: `
services:
  etcd:
    image: etcd
    init: true
    environment: [VERSION=$VERSION]
    ports: ["2379:2379"]
    healthcheck:
      test: test -e /tmp/founder || wget -qO- 127.0.0.1:2379/health
      interval: 3s
      retries: 100
    deploy:
      replicas: ${REPLICAS}
      placement: { max_replicas_per_node: 1 }
`,
  client() {
    const keys = new Ledger();
    return {
      async use(id) {
        await Promise.any(await callEach("kv/put", { key: btoa(id) }));
        keys.add(id);
      },
      async check() {
        const lists = await Promise.all(
          await callEach("cluster/member/list", { linearizable: true }),
        );
        assert.equal(lists.length, REPLICAS, `${lists.length} members have a quorum`);
        const members = Math.max(...lists.map((list) => listOf(recordOf(list)["members"]).length));
        return {
          harm: { "dead members": members - REPLICAS, "lost keys": await keys.lost(storedKeys) },
        };
      },
    };
  },
};

async function callEach(path: string, body: object): Promise<readonly Promise<unknown>[]> {
  return (await addressesOf("tasks.etcd")).map(async (address) =>
    JSON.parse(await request(`http://${address}:2379/v3/${path}`, body)),
  );
}

async function storedKeys(): Promise<readonly string[]> {
  const everything = { key: btoa("\0"), range_end: btoa("\0") };
  const { kvs } = recordOf(await Promise.any(await callEach("kv/range", everything)));
  return listOf(kvs).map((pair) => atob(String(recordOf(pair)["key"])));
}
