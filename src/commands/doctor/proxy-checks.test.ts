import assert from "node:assert/strict";
import { test } from "node:test";
import { renderFindings } from "./finding.ts";
import type { ProxyFacts } from "./probe-proxy.ts";
import { proxyFindings } from "./proxy-checks.ts";

const program = {
  kind: "found",
  path: "/usr/sbin/haproxy",
  version: "3.0.11",
  changedAtMs: 0,
} as const;

/** The ports that the findings name as closed. */
function closedBy(firewall: Omit<ProxyFacts, "program">): string {
  const found = proxyFindings({ program, ...firewall }, false).map((one) => one.found);
  return found.join().split("the proxy's ")[1] ?? "";
}

test("a missing or old HAProxy is a warning with its fix", () => {
  const shown = (facts: ProxyFacts, usesDnf = false) =>
    renderFindings(proxyFindings(facts, usesDnf));
  assert.match(shown({ program }), /^ok +proxy +HAProxy 3\.0\.11/);
  assert.match(shown({ program: { kind: "missing" } }), /^warn .*\n.*apt-get install haproxy/);
  assert.match(
    shown({ program: { kind: "missing" } }, true),
    /dnf install haproxy, if your system has 2\.6/,
  );
  assert.match(
    shown({ program: { kind: "too-old", version: "2.4.22" } }),
    /^warn .*2\.4\.22 is too old.*\n.*2\.6 or newer: upgrade the system, or take a package/,
  );
});

test("ports that firewalld's zone lacks are named", () => {
  const zone = (services: string, ports = "", target = "default") => ({
    firewalld: `public\n  target: ${target}\n  services: ${services}\n  ports: ${ports}\n  rich rules: \n`,
  });
  assert.equal(closedBy(zone("ssh", "8080/tcp 443/udp")), "80/tcp and 443/tcp");
  assert.equal(closedBy(zone("https ssh")), "80/tcp");
  assert.equal(closedBy(zone("http", "400-500/tcp")), "");
  assert.equal(closedBy(zone("", "", "ACCEPT")), "");
});

test("ports that ufw does not allow are named", () => {
  const status = (...rules: readonly string[]) => ({
    ufw: `Status: active\nDefault: deny (incoming), allow (outgoing), deny (routed)\n\n${rules.join("\n")}\n`,
  });
  assert.equal(closedBy({ ufw: "Status: inactive\n" }), "");
  const others = [
    "8080    ALLOW IN    Anywhere",
    "80/tcp    ALLOW FWD   Anywhere",
    "443    DENY IN     Anywhere",
  ];
  assert.equal(closedBy(status(...others)), "80/tcp and 443/tcp");
  assert.equal(closedBy(status("80    ALLOW IN    Anywhere")), "443/tcp");
  assert.equal(closedBy(status("80,443/tcp (WWW Full)      ALLOW IN    Anywhere")), "");
});

test("ports that plain iptables closes are named, unless its rules are ufw's", () => {
  const facts = { program, closedInIptables: [80, 443] };
  assert.match(
    renderFindings(proxyFindings(facts, false)),
    /^warn +firewall +iptables .* 80\/tcp and 443\/tcp\n.*--dports 80,443 -j ACCEPT/m,
  );
  const ufw = "Status: active\nDefault: deny (incoming)\n";
  assert.doesNotMatch(renderFindings(proxyFindings({ ...facts, ufw }, false)), /iptables/);
});
