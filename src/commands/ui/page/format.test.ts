import assert from "node:assert/strict";
import { test } from "node:test";
import { command, commandLine } from "../../../base/text/shell-command.ts";
import { aService } from "../testing/ui-objects.ts";
import {
  bytesText,
  conditionText,
  cpuText,
  memoryText,
  portsText,
  rateText,
  releaseText,
  splitAtCommands,
  tasksText,
} from "./format.ts";

test("numbers fit their columns", () => {
  assert.deepEqual([0, 999, 1_500, 123_456_789].map(bytesText), [
    "0 B",
    "999 B",
    "1.5 kB",
    "123 MB",
  ]);
  assert.deepEqual([0, 0.34, 12.3, 1_234].map(rateText), ["0", "0.3", "12", "1.2k"]);
});

test("a figure that was not measured is empty, not zero", () => {
  assert.deepEqual([undefined, 0, 0.26, 312.4].map(cpuText), ["", "0.0 %", "0.3 %", "312 %"]);
  assert.deepEqual([undefined, 0, 2 ** 26].map(memoryText), ["", "0 B", "64.0 MiB"]);
});

test("one port of two protocols reads as two, and a job counts its completed tasks", () => {
  const port = (Protocol: string) => ({
    Protocol,
    PublishedPort: 53,
    TargetPort: 53,
    Mode: "host",
  });
  assert.equal(portsText(aService("dns", { Ports: [port("tcp"), port("udp")] })), "53, 53/udp");
  const Job = { Completed: 3, Failed: 0, Total: 3 };
  assert.equal(tasksText(aService("job", { Running: 0, Job })), "3/3");
});

test("a job that works is running, and counts its running tasks", () => {
  const job = aService("job", { Mode: "job", Job: { Completed: 0, Failed: 0, Total: 1 } });
  assert.equal(`${conditionText(job)} ${tasksText(job)}`, "running 1/1");
});

test("a rollback names the release whose versions it has brought back", () => {
  const release = {
    Number: 3,
    Result: "good",
    Repeats: 1,
    Running: 3,
    Since: "1970-01-01",
  } as const;
  assert.equal(releaseText(release, 5_000), "release 3 (rollback to 1) good, 5 s ago");
});

test("a fix's commands are found beside apostrophes", () => {
  const parts = splitAtCommands("Read the task's log with 'docker service logs a'. It's short.");
  assert.deepEqual(parts, ["Read the task's log with ", "docker service logs a", ". It's short."]);
});

test("a command stays whole if a name has an apostrophe", () => {
  const words = ["docker", "node", "rm", "it's", "a$"];
  assert.deepEqual(splitAtCommands(`Run ${command(...words)}.`), [
    "Run ",
    commandLine(...words),
    ".",
  ]);
});
