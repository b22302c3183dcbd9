import assert from "node:assert/strict";
import { test } from "node:test";
import { missingKindOf } from "./missing-kind.ts";

const BIND = 'invalid mount config for type "bind": bind source path does not exist:';
const RUNC = "OCI runtime create failed: runc create failed: unable to start container process:";
const VOLUME = "failed to mount local volume: mount /srv/a:/var/lib/docker/volumes/a/_data:";

test("the Engine's errors name what a node lacks", () => {
  const errors = {
    "No access to image: web:2 (unauthorized: wrong password)": "image",
    "No such image: web:2 (manifest unknown)": "image",
    [`${BIND} /srv/dev/a`]: "mount",
    [`${BIND} /dev/ttyUSB0`]: "device",
    'error gathering device information while adding custom device "/dev/a": no such file or directory':
      "device",
    'could not select device driver "" with capabilities: [[gpu]]': "device",
    [`${VOLUME} no such file or directory`]: "mount",
    [`${VOLUME} connection refused`]: undefined,
    [`${RUNC} exec: "serve": executable file not found in $PATH: unknown`]: "command",
    [`${RUNC} exec: "/serve": stat /serve: no such file or directory: unknown`]: "command",
    [`${RUNC} exec: "/serve": permission denied: unknown`]: undefined,
    [`${RUNC} nvidia-container-cli: device error: 1: unknown device`]: "device",
    "No command specified": "command",
    "task: non-zero exit (127)": undefined,
  };
  for (const [error, kind] of Object.entries(errors))
    assert.equal(missingKindOf(error), kind, error);
});
