/** Beginners' mistakes, by the name of the service that has each. All commands run in a shell on the manager. */

export interface Mistake {
  /** Commands before the service is created, and after its first task runs. */
  readonly before?: string;
  readonly after?: string;
  /** A client's request, without which the mistake does not show. It has to succeed after the fix. */
  readonly request?: string;
  /** The rest of `docker service create`. */
  readonly options: string;
  /** A part of the cause's problem and fix. */
  readonly says: RegExp;
  /** The same may be intended, so it is a remark with advice. */
  readonly isRemark?: true;
  /** The options of `docker service update` that follow an advice without a command. */
  readonly byHand?: string;
  /** A command that succeeds after the fix. A program with `WORKS` has to print that instead. */
  readonly proof?: string;
}

export const CREATE = "docker service create -d --no-resolve-image --stop-signal SIGKILL";
export const WORKS = "it-works";
/** For the placeholders in advised commands. */
export const PLACEHOLDERS = { FILE: "/run/start.sh", VALUE: "1" };

export const SLEEP = "busybox sleep 100000";
/** Failed tasks do not return, to spare the machine. */
const ONCE = "--restart-condition none";
const DONE = `echo ${WORKS}; exec sleep 100000`;
const once = (command: string) => `${ONCE} busybox sh -c '${command} || exit; ${DONE}'`;
const retrying = (command: string) => `busybox sh -c 'until ${command}; do sleep 2; done; ${DONE}'`;
const GET = "timeout 3 wget -qO- $URL";
const ON_N1 = "--constraint node.hostname==n1";
const answers = (port: number) => `curl -sfm 5 127.0.0.1:${port}`;
const ASKS_MANAGER = `setInterval(() => http.get({ socketPath: "/s", path: "/services" }, (r) => r.resume().statusCode == 200 && console.log("${WORKS}")), 2000)`;

/** The servers and files that several mistakes use. */
export const SHARED = [
  "docker network create -d overlay back",
  "docker network create -d overlay front",
  `${CREATE} --name shop_api --network name=back,alias=catalog -p 8090:80 nginx`,
  "echo hunter2hunter2 | docker secret create token -",
  `printf '#!/bin/sh\\n${DONE}\\n' >/run/start.sh`,
  "docker config create script /run/start.sh",
];

export const MISTAKES: Readonly<Record<string, Mistake>> = {
  apart: {
    options: `--network front -e URL=catalog ${retrying(GET)}`,
    says: /apart asks for catalog \(shop_api\), and they share no network/,
  },
  published: {
    options: `--network back -e PORT=8090 ${retrying("wget -qO- shop_api:$PORT")}`,
    says: /a published port[^]*Use shop_api:80 in place of shop_api:8090/,
    byHand: "--env-add PORT=80",
  },
  local: {
    options: `--network back -e URL=http://localhost:8090 ${retrying(GET)}`,
    says: /localhost:8090, which is the task itself/,
  },
  socket: {
    options: `--constraint node.role==worker --mount type=bind,src=/var/run/docker.sock,dst=/s --entrypoint /usr/local/bin/node node -e '${ASKS_MANAGER}'`,
    says: /its node is no manager/,
  },
  throttled: {
    options: `--limit-cpu 0.01 busybox sh -c 'while grep -qs "^1000\\b" /sys/fs/cgroup/cpu.max /sys/fs/cgroup/cpu/cpu.cfs_quota_us; do :; done; ${DONE}'`,
    says: /limit of 0.01 CPUs throttles/,
    isRemark: true,
  },
  "read-only": {
    options: `--read-only ${retrying("touch /state")}`,
    says: /root file system, which is read-only/,
  },
  stopped: {
    before: `${CREATE} --name cache --network front --replicas 0 nginx`,
    options: `--network front -e URL=cache ${retrying(GET)}`,
    says: /needs cache, which is scaled to 0/,
  },
  "other-port": {
    before: `${CREATE} --name queue --network front nginx`,
    options: `--network front -e URL=queue:8000 ${retrying(GET)}`,
    says: /queue:8000, but queue listens on 80\n/,
  },
  unprefixed: {
    options: `--network back -e URL=http://api ${retrying(GET)}`,
    says: /asks for api, .* the nearest is shop_api/,
  },
  typo: {
    options: `--network back -e URL=http://catalgo/ ${retrying(GET)}`,
    says: /the nearest is catalog/,
  },
  alone: {
    before: `${CREATE} --name lonely nginx`,
    options: `-e URL=http://lonely ${retrying(GET)}`,
    says: /asks for lonely, and they share no network/,
  },
  "start-first": {
    options: `${ON_N1} --update-order start-first -p mode=host,published=8092,target=80 nginx`,
    after: "docker service update -d --env-add A=1 start-first",
    says: /--update-order stop-first/,
  },
  ipv6: {
    options: `-p 8093:80 --label weft.publish.address=fd99::/64 busybox httpd -f -p 0.0.0.0:80 -h /etc`,
    says: /is not served, because the tasks listen only on IPv4/,
    proof: "curl -sfm 5 [$IPV6]:8093/passwd",
  },
  crlf: {
    before: "sed 's/$/\\r/' /run/start.sh | docker config create windows -",
    options: `--restart-delay 15s --config src=windows,target=/start,mode=0555 busybox /start ${WORKS}`,
    says: /^the script has Windows line endings/,
  },
  "exec-bit": {
    options: `${ONCE} --config script busybox /script ${WORKS}`,
    says: /is not executable/,
  },
  format: {
    before: "printf '\\177ELF\\0' | docker config create foreign -",
    options: `${ONCE} --config src=foreign,mode=0555 busybox /foreign`,
    says: /not built for the node's architecture/,
    byHand: "--args 'sleep 100000'",
  },
  user: { options: `--user app ${once("true")}`, says: /has no such user/ },
  "secret-mode": {
    options: `--user 1000 --secret src=token,mode=0400 ${once("wc /run/secrets/token")}`,
    says: /user 1000 cannot read the secret token/,
  },
  "no-secret": { options: once("wc /run/secrets/token"), says: /has no secret there/ },
  "log-server": {
    options: `--log-driver syslog --log-opt syslog-address=tcp://127.0.0.1:1 ${once("true")}`,
    says: /Start the log server/,
  },
  owner: {
    options: `--user 1000 --mount src=owned,dst=/data --restart-delay 15s busybox sh -c 'touch /data/x || exit; ${DONE}'`,
    says: /no access to the volume owned/,
  },
  "ro-mount": {
    options: `--mount src=sealed,dst=/data,ro ${once("touch /data/x")}`,
    says: /\/data, which is mounted read-only/,
  },
  variable: { options: once(`: \${DB_PASSWORD:?}`), says: /needs the variable DB_PASSWORD/ },
  memory: {
    options: `--limit-memory 8M ${once("dd if=/dev/zero of=/dev/null bs=64M count=1")}`,
    says: /killed at its memory limit of 8 MiB/,
  },
  health: {
    options: `${ONCE} --health-interval 1s --health-retries 1 --health-cmd nosuchtool ${SLEEP}`,
    says: /status 127[^]*--no-healthcheck/,
  },
  mount: {
    options: `${ON_N1} --restart-delay 15s --mount type=bind,src=/run/absent,dst=/x ${SLEEP}`,
    says: /mount that on the node. Otherwise correct the path/,
    byHand: "--mount-add type=bind,src=/etc,dst=/x,readonly",
  },
  image: {
    options: `${ONCE} localhost:1/nosuch`,
    says: /No such image[^]*--with-registry-auth/,
    byHand: "--no-resolve-image --image nginx",
  },
  ends: {
    options: "--restart-delay 15s busybox true",
    says: /exits with status 0[^]*foreground/,
    isRemark: true,
    byHand: "--args 'sleep 100000'",
  },
  target: {
    options: "-p 8081:8080 nginx",
    says: /nothing listens on 8080\/tcp; the task listens on 80\/tcp/,
    proof: answers(8081),
  },
  swapped: {
    options: "-p 80:8082 nginx",
    says: /--publish-add 8082:80\/tcp/,
    proof: answers(8082),
  },
  protocol: {
    options: "-p 8084:80/udp nginx",
    says: /nothing listens on 80\/udp.* on 80\/tcp/,
    proof: answers(8084),
  },
  constraint: {
    options: `--constraint node.labels.zone==east ${SLEEP}`,
    says: /zone==east is not met on n1, n2/,
  },
  role: {
    options: `--constraint "node.role == master" ${SLEEP}`,
    says: /--constraint-add node.role==manager/,
  },
  domain: {
    options: `--network front -e URL=catalog.back ${retrying(GET)}`,
    says: /asks for catalog.back, and is not in the network back/,
  },
  desktop: {
    options: retrying("timeout 3 wget -qO- host.docker.internal:8090"),
    says: /only Docker Desktop knows/,
  },
  pids: {
    options: `--limit-pids 30 ${once("for i in $(seq 40); do sleep 1000 & done")}`,
    says: /limit of 30 processes/,
  },
  "slow-check": {
    options: `${ONCE} --health-interval 3s --health-retries 1 --health-timeout 1s --health-cmd "sleep 5" ${SLEEP}`,
    says: /times out[^]*--health-timeout/,
  },
  "bound-script": {
    before: "cp /run/start.sh /run/bound.sh",
    options: `${ON_N1} --restart-delay 15s --mount type=bind,src=/run/bound.sh,dst=/start busybox /start ${WORKS}`,
    says: /chmod \+x \/run\/bound.sh/,
  },
  "many-cpus": { options: `--limit-cpu 9000 ${once("true")}`, says: /--limit-cpu \d/ },
  "cpu-reservation": { options: `--reserve-cpu 9000 ${SLEEP}`, says: /9000 CPUs are unreserved/ },
  "per-node": {
    options: `${ON_N1} --replicas 2 --replicas-max-per-node 1 ${SLEEP}`,
    says: /--replicas-max-per-node 1 is reached/,
  },
  "host-port": {
    options: `${ON_N1} --replicas 2 -p mode=host,published=8094,target=80 nginx`,
    says: /one task on each node[^]*--replicas 1/,
  },
  reservation: {
    options: `--reserve-memory 900G ${SLEEP}`,
    says: /less than 900 GiB of memory is unreserved on n1, n2/,
  },
};

const routed = (name: string) => `-l weft.http.host=${name}.test -l weft.http.tls=off`;
const requestFor = (name: string) => `${answers(80)} -H 'Host: ${name}.test'`;

/** These need a cluster in which no service publishes port 80. */
export const ROUTE_MISTAKES: Readonly<Record<string, Mistake>> = {
  scheme: {
    options: `${routed("scheme")} -l weft.http.port=80 -l weft.http.scheme=https nginx`,
    request: requestFor("scheme"),
    says: /scheme.test got 502 or 503[^]*weft.http.scheme=http /,
  },
  "route-port": {
    options: `${routed("port")} -l weft.http.port=81 nginx`,
    request: requestFor("port"),
    says: /weft.http.port=80/,
  },
  errors: {
    before:
      "echo 'user root; events {} http { access_log off; server { return 500; } }' | docker config create errors -",
    options: `${routed("errors")} -l weft.http.port=80 --config src=errors,target=/etc/nginx/nginx.conf nginx`,
    request: requestFor("errors"),
    says: /errors.test got only 5xx[^]*docker service logs errors/,
    byHand: "--config-rm errors",
  },
  fallback: {
    options: "-l weft.http.default=80 nginx",
    request: requestFor("other"),
    says: /all other names got 400[^]*PROXY protocol/,
    isRemark: true,
    byHand: `--label-rm weft.http.default ${routed("other").replaceAll("-l ", "--label-add ")} --label-add weft.http.port=80`,
  },
};
