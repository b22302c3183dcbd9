import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { networkInterfaces } from "node:os";
import { describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";
import { tcpListeners } from "../../../kernel/sockets/tcp-listeners.ts";
import { decodeSockets, serversOf, socketsOf } from "./task-sockets.ts";

const skip = process.getuid?.() !== 0 && "only root can enter a process' network namespace";

describe("this process's own sockets", { skip }, () => {
  it("serve the same ports by socket diagnosis as by the tables", async (context) => {
    const hasIPv6 = Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === "::1");
    const hosts = ["0.0.0.0", "127.0.0.1", ...(hasIPv6 ? ["::", "::1", "::ffff:127.0.0.1"] : [])];
    const servers = hosts.map((host) => createServer().listen(0, host));
    context.after(() => servers.forEach((one) => void one.close()));
    await Promise.all(servers.map((one) => once(one, "listening")));
    const ports = servers.map((one) => `tcp/${(one.address() as AddressInfo).port}`);
    const hostsIn = (served?: ReadonlySet<string>) =>
      hosts.filter((_, at) => served?.has(ports[at] ?? ""));
    const ipv6 = hasIPv6 ? ["::"] : [];
    const listed = decodeSockets({}, tcpListeners());
    for (const found of [listed, await serversOf(process.pid), await socketsOf(process.pid)]) {
      assert.deepEqual(
        [hostsIn(found?.served), hostsIn(found?.served6)],
        [["0.0.0.0", ...ipv6], ipv6],
      );
    }
  });

  it("have their addresses, and show a server that takes no IPv4 clients", async (context) => {
    const hasIPv6 = Object.values(networkInterfaces())
      .flat()
      .some((one) => one?.address === "::1");
    const ipv6 = [
      { address: "::", isIPv6Only: false },
      { address: "::", isIPv6Only: true },
    ];
    for (const wanted of [{ address: "127.0.0.2", isIPv6Only: false }, ...(hasIPv6 ? ipv6 : [])]) {
      const one = createServer().listen({
        port: 0,
        host: wanted.address,
        ipv6Only: wanted.isIPv6Only,
      });
      context.after(() => void one.close());
      await once(one, "listening");
      const expected = { protocol: "tcp", port: (one.address() as AddressInfo).port, ...wanted };
      const { listeners = [] } = (await serversOf(process.pid)) ?? {};
      assert.ok(
        listeners.some((found) => isDeepStrictEqual(found, expected)),
        wanted.address,
      );
    }
  });
});
