/** A global service of server.ts on lab hosts, its clients, and keepalived as bench/keepalived.md configures it. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { NODE } from "../../../src/lab/node-command.ts";
import type { Service } from "../../../src/lab/process.ts";
import { until } from "../../../src/lab/until.ts";
import type { Swarm } from "../swarm.ts";
import { KEPT_CLIENT, KEPT_SERVER, KeptClients } from "./kept-clients.ts";

/** The address of the manual's examples. */
export const FLOATING = "192.168.99.50";
export const SERVICE = "kept";
export const PORT = 7007;
/** A busy machine takes long to notice that a host is gone. */
const HELD_MS = 120_000;

/** Needs the image "node". Each task answers with the name of its host. */
export async function createKeptService(swarm: Swarm, floating: readonly string[]): Promise<void> {
  await swarm.create(
    SERVICE,
    ...["--no-resolve-image", "--mode", "global", "--hostname", "{{.Node.Hostname}}"],
    ...["--label", `weft.publish.floating=${floating.join(",")}`, "--stop-signal", "KILL"],
    ...["--mount", `type=bind,src=${KEPT_SERVER},dst=/server.mts,readonly`],
    ...["--publish", `${PORT}:7`, "--publish", `${PORT}:7/udp`, "node", "/server.mts", "7"],
  );
}

export async function startClients(swarm: Swarm): Promise<KeptClients> {
  const socket = "/run/kept-clients.sock";
  await swarm.client().spawn([...NODE, KEPT_CLIENT, socket]);
  return await KeptClients.at(swarm.client().path(socket));
}

/** Waits until exactly one of these hosts has the address on the LAN. */
export function holderAmong(hosts: readonly Host[], address: string): Promise<Host> {
  const has = async (host: Host) =>
    (await host.execOk(["ip", "address", "show", "dev", "eth0"])).includes(` ${address}/`);
  const look = async () => {
    const found = await Promise.all(hosts.map(has));
    const holders = hosts.filter((_, index) => found[index]);
    return holders.length === 1 && holders[0];
  };
  return until(look, { what: `one holder of ${address}`, timeoutMs: HELD_MS });
}

export function startKeepalived(host: Host): Promise<Service> {
  const page = readFileSync(join(REPOSITORY, "bench/keepalived.md"), "utf8");
  const config = page.split("```conf /etc/keepalived/keepalived.conf\n")[1]?.split("```")[0];
  assert.ok(config, "the page has keepalived's configuration");
  const file = "/run/keepalived.conf";
  writeFileSync(host.path(file), config);
  return host.spawn(["keepalived", "--dont-fork", "--log-console", "--vrrp", "--use-file", file]);
}
