import assert from "node:assert/strict";
import { test } from "node:test";
import { loadCommands } from "./commands.ts";
import { setupCommand } from "./setup.ts";

const MISTAKES: Readonly<Record<string, RegExp>> = {
  "--package missing": /expected the hosts/,
  n1: /expected --package/,
  "--package missing -- -v": /'-v' is no host/,
  "--package missing root@n1:2222": /ssh:\/\/\[USER@\]HOST:PORT/,
  "--package missing n1 n1": /n1 is named twice/,
  "--package missing --advertise-addr n2=eth1 -- n1": /expected one of n1/,
  "--package missing n1 n2 --advertise-addr eth0 --advertise-addr eth1": /HOST=ADDRESS/,
};

for (const [line, message] of Object.entries(MISTAKES)) {
  test(`'weft setup ${line}' is refused`, async () => {
    await assert.rejects(setupCommand.run(line.split(" "), loadCommands), {
      name: "UsageError",
      message,
    });
  });
}
