/** Healthy but unusual services, by name. `weft why` must raise no alarm for any of them. */
import { SLEEP } from "./mistakes.ts";

export interface Unusual {
  /** The rest of `docker service create`. */
  readonly options: string;
  /** A part of its condition, summary and remarks. It proves that Weft has noticed what is unusual. */
  readonly says: RegExp;
}

const HTTPD = "busybox httpd -f";
const JOB = "--mode replicated-job";

/** These commands run on n1, before it has any overlay network. */
export const UNUSUAL_SETUP = [
  "ip route add blackhole 10.77.0.0/16",
  "docker network create -d overlay --subnet 10.77.1.0/24 office",
];

export const UNUSUAL: Readonly<Record<string, Unusual>> = {
  // It asks for a wrong name once, and then for a public name that does not exist and for one that works.
  innocent: {
    options: `--network back --dns-search example.test -p 8091:80 -p 8091:80/udp busybox sh -c 'httpd; timeout 1 nslookup shop_ap; while sleep 3; do timeout 1 nslookup www.example.test; wget -qO- shop_api; done'`,
    says: /nothing listens on 80\/udp/,
  },
  "unused-443": { options: `-p 8100:80 -p 8101:443 ${HTTPD}`, says: /listens on 443\/tcp/ },
  "passive-ftp": {
    options: `-p 8102:21 -p 8110-8114:8110-8114 ${HTTPD} -p 21`,
    says: /listens on 8110-8114\/tcp/,
  },
  "recycled-worker": { options: "busybox sleep 20", says: /exits with status 0/ },
  hourly: { options: "--restart-delay 1h busybox true", says: /waiting for the restart delay/ },
  "limited-batch": {
    options: "--limit-cpu 0.01 busybox sh -c 'while :; do :; done'",
    says: /throttles/,
  },
  "optional-agent": {
    options: "-e AGENT=localhost:8126 busybox sh -c 'while sleep 2; do nc 127.0.0.1 8126; done'",
    says: /connects to localhost:8126/,
  },
  // The name is not in its settings, as if a library asked for it.
  "proxy-discovery": {
    options:
      "--network back busybox sh -c 'while sleep 2; do timeout 1 nslookup wp$(echo ad); done'",
    says: /asks for wpad/,
  },
  "future-gpus": {
    options: `--mode global --constraint node.labels.gpu==yes ${SLEEP}`,
    says: /^stopped.*gpu==yes is not met/,
  },
  "shared-env-file": { options: `-e API_URL=http://shop_api ${SLEEP}`, says: /share no network/ },
  "link-for-browsers": {
    options: `--network back -e PUBLIC_URL=http://shop_api:8090 ${SLEEP}`,
    says: /a published port/,
  },
  "secret-for-exec": {
    options: `--user 1000 --secret src=token,mode=0400 ${SLEEP}`,
    says: /cannot read the secret/,
  },
  "within-a-vpn": {
    options: `--network office --constraint node.hostname==n1 ${SLEEP}`,
    says: /10\.77\.1\.0\/24 of the network office overlaps/,
  },
  "shared-uploads": {
    options: `--update-order start-first --mount src=uploads,dst=/data ${SLEEP}`,
    says: /start-first/,
  },
  "idle-label": { options: `-l weft.balance.prefer=node ${SLEEP}`, says: /has no effect/ },
  "host-agent": { options: `--network host ${SLEEP}`, says: /in the host's network/ },
  standby: { options: "--replicas 0 -p 8103:80 nginx", says: /^stopped/ },
  "one-shot": { options: "--restart-condition on-failure busybox true", says: /^complete/ },
  migration: { options: `${JOB} busybox true`, says: /^complete/ },
  "leap-day": { options: `${JOB} -l 'weft.schedule=0 3 29 2 *' busybox true`, says: /^scheduled/ },
};
