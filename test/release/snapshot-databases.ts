/**
 * Four databases in one image. Each moves money between accounts while the file /tmp/write exists, and counts its
 * transfers. A new task lacks that file, so its data stays as a restore has left it.
 */
import { POSTGRES, POSTGRES_VERSION, type Recipe } from "../../src/lab/images.ts";

export interface Database {
  /** Each is a shell script. This one runs the server. */
  readonly start: string;
  /** Creates the tables. It fails until the server answers. */
  readonly create: string;
  /** Makes some transfers. */
  readonly write: string;
  /** Prints the number of transfers, and fails unless the data is intact and the accounts add up. */
  readonly check: string;
}

const PSQL = "psql -U postgres -v ON_ERROR_STOP=1 -At";
const SUM = (column: string, table: string) => `(select coalesce(sum(${column}), 0) from ${table})`;
const MARIADB = "mariadb --socket=/tmp/socket --skip-column-names";
const MARIADBD = "mariadbd --no-defaults --user=root --datadir=/data --innodb-log-file-size=8M";
const SQLITE = "sqlite3 -bail -cmd '.timeout 60000' /data/db";
const TABLES = `create table accounts (id int primary key, balance int);
create table transfers (amount int, padding text); insert into accounts values (1, 0), (2, 0);`;
const TRANSFERS = `for n in $(seq 50); do echo "begin; update accounts set balance = balance - $n where id = 1;
insert into transfers values ($n, '$(printf %2000s)'); update accounts set balance = balance + $n where id = 2; commit;"; done`;
const COUNT = `select count(*) from transfers having ${SUM("balance", "accounts")} = 0
and ${SUM("amount", "transfers")} = (select balance from accounts where id = 2)`;

export const DATABASES: Readonly<Record<string, Database>> = {
  postgres: {
    start: `chown postgres /data /var/run/postgresql; chmod 700 /data
[ -e /data/PG_VERSION ] || su postgres -c '${POSTGRES}/bin/initdb --no-sync -D /data'
exec su postgres -c 'exec ${POSTGRES}/bin/postgres -D /data -c max_wal_size=32MB -c min_wal_size=32MB'`,
    create: "pgbench -U postgres --initialize --quiet postgres",
    write: "pgbench -U postgres --no-vacuum --client=4 --rate=100 --time=5 postgres",
    check: `${PSQL} -c "select count(*) from pgbench_history having ${SUM("delta", "pgbench_history")} = all
(values (${SUM("abalance", "pgbench_accounts")}), (${SUM("tbalance", "pgbench_tellers")}), (${SUM("bbalance", "pgbench_branches")}))" | grep .`,
  },
  mariadb: {
    // New files survive a crash only after a first clean stop, which the official image makes too.
    start: `[ -e /data/ibdata1 ] || ${MARIADBD} --bootstrap </dev/null
exec ${MARIADBD} --socket=/tmp/socket --skip-grant-tables`,
    create: `${MARIADB} -e 'create database bank; use bank; ${TABLES}'`,
    write: `${TRANSFERS} | ${MARIADB} bank; sleep 0.2`,
    check: `[ "$(${MARIADB} bank -e 'check table accounts, transfers' | grep -c 'status.OK')" = 2 ]
${MARIADB} bank -e '${COUNT}' | grep .`,
  },
  sqlite: {
    // An open connection keeps the log from being merged and deleted.
    start: `(echo 'pragma journal_mode = wal; select * from sqlite_schema;'; sleep 100d) | ${SQLITE}`,
    create: `[ -e /data/db-wal ]; ${SQLITE} '${TABLES}'`,
    write: `${TRANSFERS} | ${SQLITE}; sleep 0.2`,
    check: `[ "$(${SQLITE} 'pragma integrity_check')" = ok ]; ${SQLITE} '${COUNT}' | grep .`,
  },
  redis: {
    // Redis has one program under several names. The small limit makes it rewrite its log often.
    start: `ln -sf /usr/bin/redis-check-rdb /tmp/redis-server
exec /tmp/redis-server --dir /data --appendonly yes --appendfsync always --auto-aof-rewrite-min-size 20kb`,
    create: "redis-cli -e mset a 0 b 0 n 0",
    write: `for n in $(seq 50); do printf 'multi\\ndecrby a 7\\nincr n\\nincrby b 7\\nexec\\n'; done | redis-cli; sleep 0.2`,
    check: `set -- $(redis-cli -e mget a b n); [ $(($1 + $2)) = 0 ]; [ $2 = $(($3 * 7)) ]; echo $3`,
  },
};

const SCRIPTS = Object.entries(DATABASES).flatMap(([name, { start, create, write, check }]) => {
  const writer = `while :; do if [ -e /tmp/write ]; then /${name}/write; else sleep 0.5; fi; done >/dev/null &`;
  return Object.entries({ start: `${writer}\n${start}`, create, write, check }).map(
    ([step, script]) => [`/${name}/${step}`, `#!/bin/sh -e\n${script}\n`] as const,
  );
});
const POSTGRES_FILES = [
  ...["initdb", "postgres", "psql", "pgbench"].map((name) => `bin/${name}`),
  ...["lib/dict_snowball.so", "lib/plpgsql.so"],
];

export const DATABASES_IMAGE: Recipe = {
  programs: {
    "/bin/busybox": "busybox-static",
    "/usr/sbin/mariadbd": "mariadb-server-core",
    "/usr/bin/mariadb": "mariadb-client-core",
    "/usr/bin/sqlite3": "sqlite3",
    "/usr/bin/redis-check-rdb": "redis-tools",
    "/usr/bin/redis-cli": "redis-tools",
    ...Object.fromEntries(POSTGRES_FILES.map((file) => [`${POSTGRES}/${file}`, "postgresql"])),
  },
  files: {
    "/etc/passwd": "root:x:0:0:root:/root:/bin/sh\npostgres:x:999:999:postgres:/:/bin/sh\n",
    "/etc/group": "root:x:0:\npostgres:x:999:\n",
    ...Object.fromEntries(SCRIPTS),
  },
  copied: [`/usr/share/postgresql/${POSTGRES_VERSION}`],
  directories: ["/root", "/tmp", "/data", "/usr/share/zoneinfo", "/var/run/postgresql"],
  applets: true,
  config: { Cmd: ["sh"], Env: [`PATH=/usr/sbin:/usr/bin:/bin:${POSTGRES}/bin`] },
};
