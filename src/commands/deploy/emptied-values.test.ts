import assert from "node:assert/strict";
import { it } from "node:test";
import type { Json } from "../../base/data/decode.ts";
import { refuseEmptiedValues } from "./emptied-values.ts";

const WARNING = String.raw`level=warning msg="The \"PW\" variable is not set. Defaulting to a blank string."`;

function check(serviceWith: (value: string) => Json, ContainerSpec: Json | undefined) {
  const projectWith = (value = "") => ({
    services: { app: serviceWith(value) },
    configs: { ini: { content: `port=2\npassword=${value}\n` } },
  });
  return refuseEmptiedValues({
    project: projectWith(),
    warnings: WARNING,
    readWith: async ({ PW }) => projectWith(PW),
    contentOf: async (id) => `port=1\npassword=${id}\n`,
    storedOf: () => ContainerSpec && { Name: "shop_app", TaskTemplate: { ContainerSpec } },
  });
}

const whole = (value: string) => ({ environment: { A: value, B: "new" } });
const inURL = (value: string) => ({ environment: { A: `db://user:${value}@db` } });
const inCommand = (value: string) => ({ command: ["redis", "--requirepass", value] });
const inConfig = () => ({ configs: [{ source: "ini" }] });
const storedConfig = (password: string) => ({
  Configs: [{ ConfigID: password, File: { Name: "ini" } }],
});

it("an unset variable empties no value of a running service", async () => {
  for (const [service, stored] of [
    [whole, { Env: ["A=hush"] }],
    [inURL, { Env: ["A=db://user:hush@other"] }],
    [inCommand, { Args: ["redis", "--requirepass", "hush"] }],
    [inConfig, storedConfig("hush")],
    [() => ({ environment: { PW: null } }), { Env: ["PW=hush"] }],
  ] as const) {
    await assert.rejects(check(service, stored), /^[^]*PW is not set(?![^]*hush).* shop_app/);
  }
});

it("an unset variable may stay empty, also in a new service or a new value", async () => {
  await check(whole, undefined);
  await check(whole, { Env: ['A={{""}}', "B=old"] });
  await check(whole, { Env: ["B=old"] });
  await check(inURL, { Env: ["A=db://user:@db"] });
  await check(inConfig, storedConfig(""));
  await check(inConfig, {});
  await check(inCommand, { Args: ["redis", "--requirepass", ""] });
});
