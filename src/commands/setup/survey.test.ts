import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ENGINE_PACKAGES, parseSurvey } from "./survey.ts";

test("an interrupted dpkg or rpm leaves an unfinished installation", () => {
  const found = (packages: string) => {
    const { installation, version } = parseSurvey(
      "n1",
      `@package\n${packages}\n@program\n/usr/bin/weft`,
    );
    return `${installation} ${version}`;
  };
  assert.equal(found("installed 0.5.0"), "complete 0.5.0");
  assert.equal(found("half-installed 0.4.0"), "unfinished 0.4.0");
  assert.equal(found("installed 0.5.0\ninstalled 0.4.0"), "unfinished 0.5.0");
  assert.equal(found("installed 0.4.0\n@upload\n/var/cache/weft-setup.deb"), "unfinished 0.4.0");
  assert.equal(found(""), "foreign ");
});

test("a host with a stopped daemon is still a member", () => {
  const { state, nodeID } = parseSurvey(
    "n1",
    '@swarm\n\n@identity\n{\n"nodeID": "x"\n}\n@nodes\n@managers',
  );
  assert.deepEqual([state, nodeID], ["", "x"]);
});

test("only an Engine from a known package counts as installed", () => {
  const engineWith = (...facts: readonly string[]) =>
    parseSurvey("n1", facts.map((name) => `@${name}\nfound\n`).join("")).engine;
  assert.equal(engineWith("dockerd", "engine-package", "other-engine"), "installed");
  assert.equal(engineWith(), "missing");
  assert.equal(engineWith("other-engine"), "foreign", "a snap");
  assert.equal(engineWith("dockerd"), "foreign", "a static program");
});

test("a Debian package is an Engine if it has or provides a known name", {
  skip: spawnSync("dpkg-query", ["--version"]).status !== 0 && "needs dpkg",
}, () => {
  using database = mkdtempDisposableSync(join(tmpdir(), "weft-dpkg-"));
  const isEngine = (fields: string, state = "installed") => {
    const entry = `${fields}\nStatus: install ok ${state}\nVersion: 28.0\nArchitecture: all\n`;
    writeFileSync(join(database.path, "status"), entry);
    const env = { ...process.env, DPKG_ADMINDIR: database.path };
    return spawnSync("sh", ["-c", ENGINE_PACKAGES.deb], { env }).stdout.length > 0;
  };
  assert.ok(isEngine("Package: docker.io"));
  assert.ok(isEngine("Package: own-engine\nProvides: runtime, docker-ce (= 5:28.0)"));
  assert.ok(!isEngine("Package: own-engine\nProvides: docker-ce"));
  assert.ok(!isEngine("Package: docker-ce-cli"));
  assert.ok(!isEngine("Package: docker-ce", "config-files"));
});
