/** The project that same-as-compose.test.ts starts under Compose and under Weft, and what its programs experience. */

export const PORT = 8096;
/** The clones belong to this user, and root deploys them. */
export const OWNER = 1900;
export const SERVICES = ["app", "web.test", "worker"] as const;

/**
 * `app` and `web.test` are healthy only after they have met, and `app` listens only at its host name. `web.test` and
 * `worker` run one program on one VOLUME. The only writer of ./certs is in a profile.
 */
const COMPOSE_FILE = `
name: shop
x-server: &server
  init: true
  restart: always
  stop_grace_period: 1s
x-check: &check { interval: 2s, start_period: 10m }
x-quick: &quick { monitor: 1s }
services:
  app:
    <<: *server
    image: busybox
    user: "${OWNER}:${OWNER}"
    working_dir: /html
    command: [sh, /start, web.test, "$$(hostname -i)"]
    environment: { TOKEN: "a-\${TOKEN}", EMPTY: "", TEXT: "{{.Node.ID}} $$HOME" }
    configs: [{ source: start, target: /start }, { source: token, target: /etc/app.token }]
    healthcheck: { <<: *check, test: "test -e /dev/shm/met && wget -qO- app:8000/ping" }
    deploy: { update_config: *quick }
    networks: { default: { aliases: [api] } }
    ports: ["${PORT}:8000"]
    volumes:
      - ./html:/html
      - ./html/uploads:/uploads
      - ./data:/data
      - ./content:/content
      - ./absent:/absent
      - ./app.ini:/etc/app.ini
      - ./.env:/etc/app.env:ro
  web.test:
    <<: *server
    build: .
    image: shop-web
    environment: [ROLE=web]
    healthcheck: { <<: *check, test: "test -e /dev/shm/met && wget -qO- web.test:8000/ping" }
    deploy: { update_config: *quick, labels: [weft.volumes.shared=true] }
    volumes: ["media:/media", "./html:/html:ro", "./conf:/conf:ro", "./certs:/certs:ro"]
  worker:
    <<: *server
    build: .
    environment: [ROLE=worker]
    deploy: { update_config: *quick }
    volumes: ["media:/media"]
  certbot:
    image: busybox
    profiles: [tls]
    restart: "no"
    command: sh -c 'echo certificate > /certs/site.pem'
    volumes: ["./certs:/certs"]
configs: { start: { file: ./start }, token: { file: ./token } }
volumes: { media: {} }
`;

const START = `#!/bin/sh
mkdir -p /dev/shm/www; echo pong > /dev/shm/www/ping; echo $$ > /dev/shm/pid
(until timeout 2 wget -qO- $1:8000/ping; do sleep 1; done; touch /dev/shm/met) &
exec httpd -f -h /dev/shm/www -p $(eval echo $2):8000
`;

/** Makes the repository, and its first commit. */
export const FIRST_COMMIT = `git init -q -b main; mkdir -p html/css html/uploads conf/sub data content
cat > compose.yaml <<'END'${COMPOSE_FILE}END
cat > start <<'END'\n${START}END
printf 'FROM busybox\\nCOPY start /\\nVOLUME /media\\nCMD ["/start", "app", "0.0.0.0"]\\n' > Dockerfile
printf '.env\\n' > .gitignore; printf '*\\n!start\\n' > .dockerignore; chmod +x start
for file in html/index.html html/install.php html/state.conf html/css/a html/shape conf/sub/a app.ini content/example; do echo one > $file; done
touch conf/empty data/.gitkeep html/uploads/.gitkeep; ln -s css/a html/link; ln -s sub/a conf/link
git add -A; git commit -qm first`;

/** The steps of the project's README in a new clone. */
export const SET_UP =
  "echo TOKEN=secret | tee .env > token; cp content/example content/config; mkdir data/logs; chmod 700 data";

/** The programs' own changes. */
export const WORK = {
  app: "echo row > /data/logs/row; echo photo > /uploads/photo; echo mine > state.conf; rm install.php; chmod 600 css/a; echo mine >> /content/config",
  worker: "echo thumbnail > /media/thumbnail",
} as const;

/** Compose makes new containers only after a change of their definition. */
export const SECOND_COMMIT = `git mv html/index.html html/index.htm; git rm -q html/shape conf/empty
mkdir html/shape; echo two | tee html/shape/a html/css/a conf/sub/a app.ini; ln -sfn shape/a html/link; chmod +x content/example
echo ENV VERSION=2 >> Dockerfile; sed -i 's/EMPTY: ""/&, VERSION: 2/' compose.yaml; git add -A; git commit -qm second`;

/** Each line of the output begins with its topic. */
export const INSIDE_VIEW = `
  show() { sed "s|^|$1: |"; }
  id | show user; pwd | show directory; hostname | show "host name"
  tr '\\0' ' ' < /proc/$(cat /dev/shm/pid)/cmdline | sed "s/$(hostname -i)/HOST/; \\$a\\\\" | show command
  env | sed "s/$(hostname)/HOST/" | show variable
  for name in app api shop-app-1 web.test shop-web.test-1 worker $(hostname); do
    echo "$name $(timeout 20 wget -qO- $name:8000/ping 2>/dev/null)"
  done | sed '7s/^[^ ]*/HOST/' | show name
  for path in $(find /html /uploads /data /content /absent /etc/app.* /media /conf /certs /start 2>/dev/null); do
    if [ -L $path ]; then echo "content: $path -> $(readlink $path)"; continue; fi
    echo "content: $path $(cat $path 2>/dev/null | md5sum)"
    stat -c 'mode: %n %A' $path; stat -c 'owner: %n %u:%g' $path
    if [ -d $path ]; then mkdir $path/new && rmdir $path/new; else (: >> $path); fi 2>/dev/null && echo "writable: $path"
  done; true`;

/** The lines that only one side may have, by the bold words of the entry in the guide's list. */
export const LISTED: Readonly<Record<string, RegExp>> = {
  "A single mounted file is read-only.": /^Compose \S+ writable: \/etc\/app\.ini$/,
  "A writable directory gets only tracked files.": /^Compose \S+ \w+: \S+\/\.gitkeep\b/,
  "Some owners and modes differ.":
    /^\S+ (\S+ owner: \/(conf|etc\/app\.\w+)\b|app (owner|mode): \/start |\S+ (owner|mode|writable): \/(absent|certs)( |$)|\S+ mode: \/html\/css\/a )/,
};
