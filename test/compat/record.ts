/**
 * Records the answers of a real Engine in swarm mode: `node test/compat/record.ts [CLI…]`, as root. It runs this
 * machine's Engine on a host of the lab, by default with the newest CLI and with Debian's.
 */
import { writeFileSync } from "node:fs";
import { DOCKER_CLIS } from "../../src/lab/docker-clis.ts";
import { compatLab } from "./host.ts";
import { playOn } from "./play.ts";
import { recordingFile } from "./recordings.ts";

const named = process.argv.slice(2);
for (const path of named.length > 0 ? named : DOCKER_CLIS) {
  const { lab, host } = await compatLab();
  await using _ = lab;
  const version = ["version", "--format", "{{.Server.Version}} {{.Client.Version}}"];
  const [engine = "", cli = ""] = (await host.engineOk(version, { cli: path })).trim().split(" ");
  const answers = await playOn(host, "engine", path);
  const text = JSON.stringify({ engine, cli, answers }, undefined, 2);
  writeFileSync(await recordingFile(path), `${text}\n`);
  process.stdout.write(`${answers.length} answers of Engine ${engine} by CLI ${cli} recorded\n`);
}
