/** Uses the socket that Traefik has mounted, from inside its container. */
import type { Host } from "../../../src/lab/host.ts";
import type { Fault } from "./fault.ts";

const PING = `http
  .get({ socketPath: "/var/run/docker.sock", path: "/_ping", agent: false })
  .on("response", (response) => console.log(response.resume().statusCode))
  .on("error", ({ code }) => console.log(code))`;

export async function socketFaults(manager: Host): Promise<readonly Fault[]> {
  const filter = ["--filter", "label=com.docker.swarm.service.name=edge_traefik"];
  const container = (await manager.engineOk(["ps", "--quiet", ...filter])).trim();
  const seen = (
    await manager.engineOk(["exec", container, "/usr/local/bin/node", "-e", PING])
  ).trim();
  return seen === "200" ? [] : [{ expected: "Traefik's mounted socket answers", seen }];
}
