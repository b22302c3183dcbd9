/**
 * Published SCTP ports with the kernel's own SCTP on both sides. Needs its module, which changes what the raw sockets of
 * datapath-sctp.test.ts get, so that test runs first.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { runTool } from "../../../src/kernel/system/run.ts";
import { until } from "../../../src/lab/until.ts";
import { hasSCTP } from "../../../src/node/keeper/ports/sctp-port.ts";
import { CLIENT, Lab, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh, TARGET_PORT } from "../datapath/mesh.ts";

const PROGRAM = ["/usr/bin/python3", join(import.meta.dirname, "../../support/sctp.py")];
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
] as const;
const PUBLISHED = 3868;
const BY_NOBODY = 3869;
/** Many packets of full size. */
const MESSAGE_BYTES = 100_000;

const skip = whyNot() || (hasSCTP() ? false : "this kernel has no SCTP");

describe("a published SCTP port and the kernel's own SCTP", { skip }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    for (const { name } of TASKS) {
      const { namespace } = mesh.place(name);
      const serve = [...PROGRAM, "serve", `${TARGET_PORT}`, name];
      // It ends with its namespace's other processes.
      spawn("ip", ["netns", "exec", namespace, "setpriv", "--pdeathsig", "KILL", ...serve]).unref();
    }
    client = await lab.client("client", CLIENT);
    mesh.publish(PUBLISHED, ["b2"], ["sctp"]);
    mesh.publish(BY_NOBODY, [], ["sctp"]);
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  async function ask(from: Place, to: string, port: number, bytes = 1): Promise<string> {
    const program = [...PROGRAM, "ask", to, `${port}`, `${bytes}`];
    const { stdout, stderr } = await runTool("ip", ["netns", "exec", from.namespace, ...program]);
    return (stdout || stderr).trim();
  }

  for (const name of ["h1", "h2"] as const) {
    it(`is answered through ${name} by a task on h2, which sees the client's address`, async () => {
      const { address } = lab.host(name);
      const isServed = async () => (await ask(client, address, PUBLISHED)) === `b2 ${CLIENT} 1`;
      await until(isServed, { what: "the task to answer" });
    });
  }

  it("carries messages that fill many packets", async () => {
    const answer = await ask(client, lab.host("h1").address, PUBLISHED, MESSAGE_BYTES);
    assert.equal(answer, `b2 ${CLIENT} ${MESSAGE_BYTES}`);
  });

  it("refuses clients without a task", async () => {
    assert.equal(await ask(client, lab.host("h1").address, BY_NOBODY), "refused");
  });

  it("gives new associations to another task, from the next one on", async () => {
    mesh.publish(PUBLISHED, ["a1", "b2:draining"], ["sctp"]);
    await mesh.apply();
    assert.equal(await ask(client, lab.host("h2").address, PUBLISHED), `a1 ${CLIENT} 1`);
  });
});
