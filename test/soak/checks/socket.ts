/** Uses the socket that Traefik has mounted, from inside its container. */
import { LabError } from "../../../src/lab/errors.ts";
import type { Host } from "../../../src/lab/host.ts";
import type { Fault } from "./fault.ts";

const PING = `http
  .get({ socketPath: "/var/run/docker.sock", path: "/_ping", agent: false })
  .on("response", (response) => console.log(response.resume().statusCode))
  .on("error", ({ code }) => console.log(code))`;

const LIST = ["ps", "--quiet", "--filter", "label=com.docker.swarm.service.name=edge_traefik"];

export async function hostOfTraefik(hosts: readonly Host[]): Promise<Host> {
  for (const host of hosts) if ((await host.engineOk(LIST)) !== "") return host;
  throw new LabError("no host runs Traefik");
}

export async function socketFaults(hosts: readonly Host[]): Promise<readonly Fault[]> {
  const host = await hostOfTraefik(hosts);
  const container = (await host.engineOk(LIST)).trim();
  const seen = (await host.engineOk(["exec", container, "/usr/local/bin/node", "-e", PING])).trim();
  return seen === "200" ? [] : [{ expected: "Traefik's mounted socket answers", seen }];
}
