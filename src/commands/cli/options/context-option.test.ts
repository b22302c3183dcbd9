import assert from "node:assert/strict";
import { afterEach, describe, it } from "node:test";
import { loadCommands } from "../commands.ts";
import { chooseContext, dockerSetting } from "../connection/docker-setting.ts";
import { dockerLine } from "../help/unknown-command.ts";
import { useOwnEnvironment } from "../testing/own-environment.ts";
import { DAEMON_HOST_OPTION } from "./common-options.ts";
import { commandFirst, withContextOption } from "./context-option.ts";

/** The words that the command gets, and the value of Docker's setting. */
async function run(...argv: readonly string[]): Promise<string> {
  let seen = "";
  await withContextOption({
    summary: "",
    description: [],
    options: { host: DAEMON_HOST_OPTION, file: { kind: "string", help: "" } },
    async run(words) {
      seen = `${words.join(" ")} at ${dockerSetting()?.value}`;
      return 0;
    },
  }).run(commandFirst(argv).slice(1), loadCommands);
  return seen;
}

describe("--context", () => {
  useOwnEnvironment();
  afterEach(() => chooseContext(undefined));

  for (const line of [
    "why --context a web",
    "why web --context=a",
    "--context a why web",
    "--context=a why web",
  ]) {
    it(`wins over all variables in 'weft ${line}'`, async () => {
      Object.assign(process.env, { DOCKER_HOST: "x", DOCKER_CONTEXT: "y", WEFT_HOST: "z" });
      assert.equal(await run(...line.split(" ")), "web at a");
      assert.equal(process.env["WEFT_HOST"], undefined);
      assert.equal(dockerLine("secret", ["ls"]), "docker --context a secret ls");
    });
  }

  it("is no flag as a value or as an operand", async () => {
    assert.equal(
      await run("why", "--file=--context", "--", "--context"),
      "--file=--context -- --context at undefined",
    );
  });

  it("needs exactly one name", async () => {
    for (const words of [[], [""], ["--file=a"], ["a", "--context=b"], ["a", "--host=ssh://n1"]])
      await assert.rejects(run("why", "--context", ...words), { name: "UsageError" });
  });

  it("belongs to the commands that ask a cluster, and to none that changes its own host", async () => {
    const names = (await loadCommands()).flatMap(([name, { options }]) =>
      options?.["context"] ? name : [],
    );
    for (const name of ["why", "secret", "backup", "ui"]) assert.ok(names.includes(name), name);
    for (const name of ["reset", "restore", "repair", "reconnect", "daemon", "doctor"])
      assert.ok(!names.includes(name), name);
  });
});
