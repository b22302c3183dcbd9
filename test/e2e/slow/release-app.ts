/** A Compose project with PostgreSQL, a migration, a web service and a worker. The file `version` decides what they do. */
import { archiveOf, POSTGRES } from "../../../src/lab/images.ts";
import { REGISTRY } from "../../../src/lab/registry.ts";

export const APP_PORT = 8080;

/** The base image: a shell, a web server and PostgreSQL's client. */
export function baseImage(): Promise<string> {
  return archiveOf("psql", {
    programs: { "/bin/busybox": "busybox-static", [`${POSTGRES}/bin/psql`]: "postgresql" },
    files: {
      "/etc/passwd": "root:x:0:0:root:/root:/bin/sh\n",
      "/etc/nsswitch.conf": "hosts: files dns\n",
    },
    directories: ["/root", "/tmp"],
    applets: true,
    config: { Cmd: ["sh"], Env: [`PATH=/bin:${POSTGRES}/bin`] },
  });
}

const COMPOSE_FILE = `
x-app: &app
  image: notes:local
  init: true
  restart: always
  environment: { PGHOST: db, PGUSER: postgres }
  secrets: [password]
  depends_on: { migrate: { condition: service_completed_successfully } }
  deploy: { update_config: { monitor: 1s } }
services:
  db:
    image: postgres
    restart: always
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
    healthcheck: { test: "pg_isready -h 127.0.0.1 -U postgres", interval: 5s }
  migrate:
    <<: *app
    command: /app/migrate
    restart: "no"
    depends_on: { db: { condition: service_healthy } }
    deploy: {}
  web:
    <<: *app
    build: .
    command: /app/web
    ports: ["${APP_PORT}:80"]
    deploy: { replicas: 2, update_config: { monitor: 1s } }
  worker:
    <<: *app
    command: /app/worker
  agent:
    image: ${REGISTRY}/busybox
    init: true
    restart: always
    command: sleep 100000
    deploy: { mode: global }
volumes: { data: {} }
secrets: { password: { file: password } }
`;

const BEGINNING = `#!/bin/sh -e
version=$(cat /app/version)
export PGPASSWORD=$(cat /run/secrets/password)
sql() { psql -qAtc "$1"; }
`;

export const APP_FILES: Readonly<Record<string, string>> = {
  "compose.yaml": COMPOSE_FILE,
  ".env": "DOCKER_DEFAULT_PLATFORM=linux/s390x\n",
  password: "a long password",
  Dockerfile: "FROM psql\nCOPY app /app\n",
  "app/migrate": `${BEGINNING}
case $version in *-bad-migration) sql "ALTER TABLE users ADD age int";; esac
sql "CREATE TABLE IF NOT EXISTS migrations (version text); CREATE TABLE IF NOT EXISTS holds (version text);
  CREATE TABLE IF NOT EXISTS work (id serial, version text); INSERT INTO migrations VALUES ('$version')"
`,
  // A row in `holds` delays the start, so that the test decides how long a release is under way.
  "app/web": `${BEGINNING}
while [ -n "$(sql "SELECT 1 FROM holds WHERE version = '$version'")" ]; do echo held; sleep 1; done
case $version in *-crash)
  echo "TypeError: $version is not a function" >&2
  for line in $(seq 30); do echo "    at start (/app/web.js:$line:1)" >&2; done
  exit 1
esac
exec httpd -f -h /app
`,
  // A version that serves before its migration answers with an error.
  "app/cgi-bin/version": `${BEGINNING}
found=$(sql "SELECT DISTINCT version FROM migrations WHERE version = '$version'" || true)
[ -n "$found" ] || printf 'Status: 500 Not migrated\\r\\n'
printf 'Content-Type: text/plain\\r\\nConnection: close\\r\\nContent-Length: %s\\r\\n\\r\\n%s' \${#found} "$found"
`,
  "app/worker": `${BEGINNING}
sql "INSERT INTO work (version) VALUES ('$version')"
exec sleep 100000
`,
};
