import assert from "node:assert/strict";
import { test } from "node:test";
import { useOwnEnvironment } from "../testing/own-environment.ts";
import { unknownCommand } from "./unknown-command.ts";

useOwnEnvironment();

const COMMANDS = ["doctor", "mesh", "nodes", "version", "lb"];

const DOCKER = ". Docker's CLI does that:\n  docker -H unix:///run/weft.sock";

for (const [[name, ...words], hint] of [
  [["docter"], ". Did you mean 'doctor'?"],
  [["Mesh"], ". Did you mean 'mesh'?"],
  [["--hlep"], ". Did you mean 'help'?"],
  [["-v"], ". Did you mean 'version'?"],
  [["stop"], ""],
  [["--host", "x", "mesh"], ". Options follow the command, as in 'weft mesh --format json'"],
  [["service", "ls"], `${DOCKER} service ls`],
  [["services"], `${DOCKER} service`],
  [["node", "ls"], `${DOCKER} node ls`],
  [["ls"], `${DOCKER} service ls`],
  [["init"], `${DOCKER} swarm init`],
  [["exec", "web.1", "sh", "-c", "echo $A"], `${DOCKER} exec web.1 sh -c "echo \\$A"`],
] as const) {
  test(`weft ${[name, ...words].join(" ")}`, () => {
    assert.equal(unknownCommand(name, words, COMMANDS), `'${name}' is not a weft command${hint}`);
  });
}
