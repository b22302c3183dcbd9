/** PostgreSQL with a streaming replica. Each committed row has to be in both. */
import assert from "node:assert/strict";
import { POSTGRES, POSTGRES_VERSION } from "../../../src/lab/images.ts";
import { Dialogue } from "../clients/dialogue.ts";
import { Ledger } from "../clients/ledger.ts";
import { imageOf, type Program } from "../program.ts";

const FILES = [
  "bin/initdb",
  "bin/pg_basebackup",
  "bin/postgres",
  "lib/dict_snowball.so",
  "lib/libpqwalreceiver.so",
  "lib/plpgsql.so",
];

const START = String.raw`
set -e
if [ "$(id -u)" = 0 ]; then
  mkdir -p /usr/share/zoneinfo
  chown app /data
  exec su app -c "exec /start $1"
fi
export PATH=$PATH:${POSTGRES}/bin PGDATA=/data/db PGCONNECT_TIMEOUT=3
if [ ! -e $PGDATA ] && [ "$1" = primary ]; then
  initdb --no-sync --auth=trust
  printf 'host all all all trust\nhost replication all all trust\n' >>$PGDATA/pg_hba.conf
  echo 'CREATE TABLE orders (id int)' | postgres --single postgres
fi
until [ -e $PGDATA ]; do pg_basebackup -h primary -D $PGDATA -R -c fast --no-sync || sleep 1; done
exec postgres -h 0.0.0.0 -k '' -c wal_receiver_timeout=10s -c wal_retrieve_retry_interval=1s -c wal_keep_size=64MB`;

export const postgres: Program = {
  name: "postgres",
  image: imageOf(START, {
    programs: Object.fromEntries(FILES.map((file) => [`${POSTGRES}/${file}`, "postgresql"])),
    copied: [`/usr/share/postgresql/${POSTGRES_VERSION}`],
  }),
  stack: `
x-server: &server
  image: postgres
  environment: [VERSION=$VERSION]
  stop_signal: SIGINT
  stop_grace_period: 30s
services:
  primary:
    <<: *server
    command: primary
    volumes: ["primary:/data"]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n3] }
  replica:
    <<: *server
    command: replica
    volumes: ["replica:/data"]
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n2] }
volumes: { primary: {}, replica: {} }
`,
  client() {
    const [application, primary, replica] = [psql("primary"), psql("primary"), psql("replica")];
    const rows = new Ledger();
    let earlier = new Set<string>();
    return {
      async use(id) {
        await application.ask(`INSERT INTO orders VALUES (${id});\n`, /^INSERT 0 1$/);
        rows.add(id);
      },
      async check() {
        const status = await query(replica, "SELECT status FROM pg_stat_wal_receiver");
        assert(status.includes("streaming"), "the replica has no primary");
        // Replication is asynchronous, so the replica needs only the rows of the previous check.
        assert(earlier.isSubsetOf(new Set(await rowsOf(replica))), "the replica lacks rows");
        earlier = new Set(await rowsOf(primary));
        return { harm: { "lost rows": await rows.lost(() => rowsOf(primary)) } };
      },
    };
  },
};

function psql(host: string): Dialogue {
  const url = `postgres://app@${host}/postgres`;
  return Dialogue.withCommand([`${POSTGRES}/bin/psql`, "-XAt", "-v", "ON_ERROR_STOP=1", url]);
}

function rowsOf(server: Dialogue): Promise<readonly string[]> {
  return query(server, "SELECT id FROM orders");
}

async function query(server: Dialogue, sql: string): Promise<readonly string[]> {
  return (await server.ask(`${sql}; SELECT 'end';\n`, /^end$/)).slice(0, -1);
}
