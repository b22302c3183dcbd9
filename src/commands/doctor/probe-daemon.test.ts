import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { askDaemon } from "../cli/ask-daemon.ts";
import { readGossip, readMember, readNodes } from "./probe-daemon.ts";

const ANSWERS: Readonly<Record<string, unknown>> = {
  "/weft/node": {
    LocalNodeState: "active",
    ControlAvailable: true,
    Error: "",
    ManagerWarnings: [{ Problem: "many elections", Fix: "wait longer" }],
    RemoteManagers: [{ Addr: "192.168.99.100:2377" }],
  },
  "/weft/gossip": {
    Fault: "",
    Ailments: [{ Kind: "udp", Addr: "192.168.99.101" }],
    Members: [
      { Addr: "192.168.99.101:7946", State: "alive" },
      // The host has joined again.
      { Addr: "192.168.99.101:7946", State: "dead" },
      { Addr: "[fd00::102]:7946", State: "dead" },
      { Addr: "192.168.99.103:7946", State: "left" },
    ],
  },
  "/nodes": [
    { Spec: { Role: "manager" }, Description: { Hostname: "n1" }, Status: { State: "ready" } },
  ],
};

test("the daemon is found while the Docker Engine is stopped", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-doctor-"));
  context.after(() => rmSync(directory, { recursive: true }));
  const daemon = createServer(({ url = "" }, response) => {
    const answer = ANSWERS[url];
    response.writeHead(answer === undefined ? 503 : 200);
    response.end(JSON.stringify(answer ?? { message: "Cannot connect to the Docker Engine" }));
  });
  context.after(() => daemon.close());
  const path = join(directory, "weft.sock");
  await once(daemon.listen(path), "listening");
  const ask = (url: string) => askDaemon(`unix://${path}`, url);
  const managers = ["192.168.99.100:2377"];
  assert.deepEqual(await readMember(ask), {
    state: "active",
    isManager: true,
    address: "",
    error: "",
    warnings: [{ problem: "many elections", fix: "wait longer" }],
    managers,
  });
  const peerProblems = [
    { kind: "udp", host: "192.168.99.101" },
    { kind: "dead", host: "fd00::102" },
  ];
  assert.deepEqual(await readGossip(ask), { problem: "", peerProblems });
  assert.deepEqual(await readNodes(ask), [
    { hostname: "n1", state: "ready", message: "", isManager: true },
  ]);
});

test("without a daemon nothing is known of the node", async () => {
  const ask = () => Promise.reject(new Error("connect ENOENT"));
  assert.equal(await readMember(ask), undefined);
  assert.equal(await readGossip(ask), undefined);
  assert.deepEqual(await readNodes(ask), []);
});
