import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import { converted } from "./testing/conversion.ts";

const checking = (command: string, more: Json = {}) => ({
  restart: "always",
  healthcheck: { test: ["CMD-SHELL", command] },
  ...more,
});

function named(logs: Json) {
  const { at, lost } = converted({ logs });
  return { hostname: at("services/logs/hostname"), lost };
}

describe("a check of the service's own name", () => {
  for (const command of [
    "curl -f http://logs/health",
    "wget -qO- https://user:secret@LOGS:8443",
    "curl -fs logs || exit 1",
    "nc -z logs 80",
    "pg_isready -h logs -U logs",
    "mysqladmin status --host=logs",
    "mysqladmin ping -hlogs -uroot",
    "probe -host=logs",
    ["curl http://$", "{UNSET:-logs}/"].join(""),
    "mongosh --eval \"rs.initiate({members: [{host: 'logs'}]})\"",
    "bash -c ':> /dev/tcp/logs/80'",
    "probe -target=logs:50051",
    "curl http://$SELF/",
    ["curl http://$", "{SELF:-other}/"].join(""),
  ]) {
    it(`reaches the task itself, or is listed with replicas: ${command}`, () => {
      const logs = checking(command, { environment: { SELF: "logs" } });
      assert.deepEqual(named(logs), { hostname: "logs", lost: [] });
      assert.deepEqual(named({ ...logs, scale: 2 }), {
        hostname: undefined,
        lost: ["logs.healthcheck"],
      });
    });
  }

  it("is not found in users, databases, files, programs and longer names", () => {
    for (const command of [
      "pg_isready -U logs -d logs",
      "psql postgres://logs:secret@localhost/logs",
      "curl http://localhost/logs http://logs.example.com http://logs-old:80",
      "logs status",
    ]) {
      assert.deepEqual(named(checking(command)), { hostname: undefined, lost: [] }, command);
    }
  });

  it("is assumed in a script's argument, and then never listed", () => {
    assert.deepEqual(named(checking("/check.sh logs")), { hostname: "logs", lost: [] });
    assert.deepEqual(named(checking("/check.sh logs", { scale: 2 })).lost, []);
  });

  it("may use an alias, or the name of the container", () => {
    const names = { container_name: "dev.logger", networks: { default: { aliases: ["sink"] } } };
    for (const hostname of ["sink", "dev.logger"]) {
      assert.deepEqual(named(checking(`curl ${hostname}`, names)), { hostname, lost: [] });
    }
    assert.equal(named(checking("curl shop-logs-1")).hostname, "shop-logs-1");
    assert.deepEqual(named(checking("curl sink && curl logs", names)).lost, ["logs.healthcheck"]);
  });

  it("may have its network's name as a domain", () => {
    const logs = checking("curl http://logs.shop_default/", { networks: { default: null } });
    const { at } = converted({ logs }, { networks: { default: { name: "shop_default" } } });
    assert.equal(at("services/logs/hostname"), "logs.shop_default");
  });

  it("never replaces the file's hostname", () => {
    const hostname = "box.example";
    assert.deepEqual(named(checking("curl box.example box", { hostname })), { hostname, lost: [] });
    assert.deepEqual(named(checking("curl logs", { hostname })), {
      hostname,
      lost: ["logs.healthcheck"],
    });
  });

  it("includes a program that listens at the name, or advertises it", () => {
    const environment = { LISTENERS: "PLAINTEXT://logs:9092" };
    assert.equal(named(checking("topics --list", { environment })).hostname, "logs");
    assert.equal(
      named({ restart: "always", command: ["serve", "--bind", "logs"] }).hostname,
      "logs",
    );
    const { notes } = converted({ logs: { restart: "always", hostname: "box", environment } });
    assert.deepEqual(notes, ["logs.environment"]);
  });
});

it("a check of another service is listed if that one waits for the check", () => {
  const after = (key: string) => ({ depends_on: { [key]: { condition: "service_started" } } });
  const a = checking("curl http://b/");
  assert.deepEqual(converted({ a, b: {} }).lost, []);
  assert.deepEqual(converted({ a, b: after("c"), c: after("a") }).lost, ["a.healthcheck"]);
  assert.deepEqual(converted({ a, b: checking("curl a") }).lost, [
    "a.healthcheck",
    "b.healthcheck",
  ]);
});

describe("a slow start", () => {
  const test = ["CMD", "true"];
  const deploy = { update_config: { failure_action: "rollback" } };
  for (const [web, period, isLost] of [
    [{}, "24h", false],
    [{ healthcheck: { test } }, "24h", false],
    [{ healthcheck: { test, start_period: "1m30s" } }, "24h", false],
    [{ healthcheck: { test, start_period: "48h0m0s" } }, "48h0m0s", false],
    [{ healthcheck: { test: ["NONE"] } }, undefined, false],
    [{ healthcheck: { test, start_period: "1m30s" }, deploy }, "1m30s", false],
    [{ healthcheck: { test }, deploy }, undefined, true],
    [{ healthcheck: { test }, restart: "no" }, "24h", true],
  ] as const) {
    it(`has the period ${period} with ${JSON.stringify(web)}`, () => {
      const { at, lost } = converted({ web });
      assert.equal(at("services/web/healthcheck/start_period"), period);
      assert.deepEqual(lost, isLost ? ["web.healthcheck"] : []);
    });
  }
});
