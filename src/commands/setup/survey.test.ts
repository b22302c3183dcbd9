import assert from "node:assert/strict";
import { test } from "node:test";
import { parseSurvey } from "./survey.ts";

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
