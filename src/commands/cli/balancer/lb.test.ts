import assert from "node:assert/strict";
import { test } from "node:test";
import { haproxyConfiguration } from "./lb-haproxy.ts";
import { nginxConfiguration } from "./lb-nginx.ts";
import { balancerPlan } from "./lb-plan.ts";
import {
  dns,
  fixed,
  HOSTNAMES,
  NODES,
  ODD_NODES,
  OPTIONS,
  planOf,
  random,
  web,
} from "./testing/plans.ts";

test("every node is a server of the mesh, with a unique name", () => {
  const { way, servers, ports } = planOf([web, fixed]);
  assert.equal(way, "mesh");
  assert.deepEqual(servers, [
    { name: "n1", address: "192.168.99.100" },
    { name: "n2-b", address: "192.168.99.101" },
    { name: "n2-c", address: "192.168.99.102" },
  ]);
  assert.deepEqual(
    ports.map(({ listen }) => listen),
    [80],
    "a port in host mode is not in the mesh",
  );
  assert.equal(planOf([random]).way, "names");
});

test("a service with addresses of its own is balanced only to those", () => {
  const addressesOf = (Labels: Record<string, string>) =>
    balancerPlan(
      { Spec: { Name: "dns", Labels }, Endpoint: { Ports: [dns] } },
      NODES,
      OPTIONS,
    ).servers.map(({ address }) => address);
  const elsewhere = { "weft.publish.address": "192.168.99.50" };
  assert.deepEqual(addressesOf({ "weft.publish.address": "192.168.99.102/31" }), [
    "192.168.99.102",
  ]);
  assert.deepEqual(addressesOf({ ...elsewhere, "weft.publish.floating": "192.168.99.50" }), [
    "192.168.99.50",
  ]);
  assert.throws(() => addressesOf(elsewhere), /not answered at the address of any node/);
});

test("a hostname cannot add a server to the configuration", () => {
  const text = haproxyConfiguration(planOf([web], {}, ODD_NODES));
  const servers = text.split("\n").filter((line) => line.startsWith("   server "));
  assert.equal(servers.length, HOSTNAMES.length);
  for (const line of servers)
    assert.match(line, /^ {3}server [\w.-]+ 192\.168\.99\.\d:8080 check$/);
});

test("a hostname cannot take the name of another server", () => {
  const twins = ["n1", "n1", "n1-a", "n1-b", "n1-a-", "n 1", "n_1"].map((Hostname, index) => ({
    ID: "abcdefg"[index] ?? "",
    Description: { Hostname },
    Status: { Addr: "10.0.0.1" },
  }));
  const names = planOf([web], {}, twins).servers.map(({ name }) => name);
  assert.equal(new Set(names).size, twins.length, names.join(" "));
});

test("a node without a valid address is left out, and an odd service name is refused", () => {
  const nodes = [{ ID: "a", Status: { Addr: "10.0.0.1:1 backup #" } }];
  assert.deepEqual(planOf([web], {}, nodes).servers, []);
  const service = { Spec: { Name: "web\n  bind *:1" }, Endpoint: { Ports: [web] } };
  assert.throws(() => balancerPlan(service, [], OPTIONS), /cannot be written/);
});

test("a service that cannot be balanced is refused with advice", () => {
  assert.throws(() => planOf([]), /publishes no port: docker service update --publish-add/);
  assert.throws(() => planOf([{ ...web, Protocol: "sctp" }]), /publishes only SCTP ports/);
  assert.throws(() => planOf([fixed], { way: "mesh" }), /--way names/);
  assert.throws(() => haproxyConfiguration(planOf([dns])), /weft lb nginx my-web/);
  assert.throws(() => nginxConfiguration(planOf([random])), /weft lb haproxy my-web/);
  assert.throws(() => nginxConfiguration(planOf([dns], { http: true })), /cannot carry HTTP/);
});

test("HAProxy balances over the nodes, or over the tasks by name", () => {
  const mesh = haproxyConfiguration(planOf([web, dns], { http: true }));
  assert.match(mesh, /^ {3}server n1 192\.168\.99\.100:8080 check$/m);
  assert.match(mesh, /^ {3}bind \*:80$/m);
  assert.match(mesh, /Port 53\/udp/);
  const names = haproxyConfiguration(planOf([random], { zone: "lab" }));
  assert.match(names, /server-template my-web 10 _82\._tcp\.my-web\.lab resolvers weft/);
  assert.match(names, /^ {3}nameserver weft2 127\.0\.0\.1:9353$/m);
});

test("with IPv6 nodes, the balancer listens on IPv6 and looks up IPv6 addresses", () => {
  const nodes = [{ ID: "a", Description: { Hostname: "n1" }, Status: { Addr: "fd00::1" } }];
  const mesh = haproxyConfiguration(planOf([web], {}, nodes));
  assert.match(mesh, /^ {3}server n1 \[fd00::1\]:8080 check$/m);
  assert.match(mesh, /^ {3}bind :::80 v4v6$/m);
  const names = nginxConfiguration(planOf([fixed], {}, nodes));
  assert.match(names, /^ +listen \[::\]:81 ipv6only=off;$/m);
  assert.doesNotMatch(names, /ipv6=off/);
  assert.match(nginxConfiguration(planOf([fixed])), /^ +resolver .* ipv6=off;$/m);
});
