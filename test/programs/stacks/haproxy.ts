/** HAProxy finds two web servers with its own DNS resolver. Its statistics have to show both as up. */
import assert from "node:assert/strict";
import { request } from "../clients/dialogue.ts";
import { imageOf, type Program } from "../program.ts";

const REPLICAS = 2;
const CONFIG = `global
  maxconn 100
resolvers docker
  nameserver embedded 127.0.0.11:53
defaults
  mode http
  timeout connect 1s
  timeout client 30s
  timeout server 30s
  option redispatch 1
listen web
  bind :80
  stats uri /stats
  server-template web 4 tasks.web:80 check resolvers docker resolve-prefer ipv4 init-addr none
`;

export const haproxy: Program = {
  name: "haproxy",
  image: imageOf('exec "$@"', {
    programs: { "/usr/sbin/haproxy": "haproxy" },
    files: { "/etc/haproxy.cfg": CONFIG, "/data/index.html": "hello\n" },
  }),
  stack: `
services:
  balancer:
    image: haproxy
    command: haproxy -db -f /etc/haproxy.cfg
    stop_signal: SIGUSR1
    deploy:
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname==n2] }
  web:
    image: haproxy
    command: httpd -f -h /data
    init: true
    environment: [VERSION=$VERSION]
    deploy:
      replicas: ${REPLICAS}
      endpoint_mode: dnsrr
      placement: { constraints: [node.hostname!=n2], max_replicas_per_node: 1 }
`,
  client: () => ({
    use: () => request("http://balancer/"),
    async check() {
      const up = (await request("http://balancer/stats;csv")).match(/^web,web\d,.*,UP,/gm) ?? [];
      assert.equal(up.length, REPLICAS, `${up.length} servers are up`);
      return {};
    },
  }),
};
