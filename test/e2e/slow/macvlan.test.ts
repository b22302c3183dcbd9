/** A network of the cluster whose driver is the Engine's own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;

/** `sleep` ignores SIGTERM, so each stop would take ten seconds. */
const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];
const ROUTER = "172.30.5.1";
const BEHIND_ROUTER = "172.30.6.7";
const PORT = 8080;

test("tasks have addresses of the hosts' own LAN, in a network that goes after them", {
  skip,
}, async (t) => {
  await using swarm = await Swarm.create({ hosts: 2, clients: 1, images: ["busybox"] });
  const [manager, worker] = [swarm.host(1), swarm.host(2)];
  const hosts = [manager, worker];
  for (const [index, host] of hosts.entries()) {
    await host.dockerOk([
      ...["network", "create", "--config-only", "--subnet", "172.30.5.0/24"],
      ...["--ip-range", `172.30.5.${16 * (index + 1)}/28`, "--opt", "parent=eth0", "settings"],
    ]);
  }
  const create = ["network", "create", "--driver", "macvlan", "--scope", "swarm"];
  await manager.dockerOk([...create, "--attachable", "--config-from", "settings", "wired"]);
  const service = ["service", "create", "--no-resolve-image", "--mode", "global"];
  await manager.dockerOk([...service, "--name", "printer", "--network", "wired", ...SLEEP]);
  const filter = "label=com.docker.swarm.service.name=printer";
  const tasks = await Promise.all(
    hosts.map(async (host) => (await host.dockerOk(["ps", "--quiet", "--filter", filter])).trim()),
  );
  const format = '{{(index .NetworkSettings.Networks "wired").IPAddress}}';
  const there = (await worker.dockerOk(["inspect", "--format", format, tasks[1] ?? ""])).trim();
  assert.match(there, /^172\.30\.5\.(3[2-9]|4[0-7])$/);
  const ping = ["exec", tasks[0] ?? "", "ping", "-c", "1", "-W", "1", there];
  await until(async () => (await manager.docker(ping)).code === 0, {
    what: "the other host's task to answer",
  });
  const listed = await worker.dockerOk([
    "network",
    "ls",
    "--format",
    "{{.Name}} {{.Driver}} {{.Scope}}",
  ]);
  assert.match(listed, /^wired macvlan swarm$/m, "a worker knows it too");
  // A user's own container joins by the network's name, and finds the network again when it starts later.
  await manager.dockerOk(["run", "--detach", "--name", "laptop", "--network", "wired", ...SLEEP]);
  await manager.dockerOk(["exec", "laptop", "ping", "-c", "1", "-W", "20", there]);
  await manager.dockerOk(["stop", "--time", "0", "laptop"]);
  await manager.dockerOk(["service", "rm", "printer"]);
  const isGone = async (host: Host) =>
    !(await host.engineOk(["network", "ls", "--format", "{{.Name}}"])).includes("wired");
  await until(() => isGone(worker), { what: "the worker to remove the network" });
  await manager.dockerOk(["start", "laptop"]);
  await manager.dockerOk(["rm", "--force", "laptop"]);
  await until(() => isGone(manager), { what: "the manager to remove the network" });
  await manager.dockerOk(["network", "rm", "wired"]);

  for (const address of [`${ROUTER}/24`, `${BEHIND_ROUTER}/32`])
    await swarm.client().addAddress(address);
  // The Engine gives the default route to the first network by name, and the mesh's network is "ingress".
  for (const [at, network] of ["home", "lan"].entries()) {
    await t.test(
      `a published task in the network "${network}" serves and routes for the LAN`,
      async () => {
        const address = `172.30.5.${100 + at}`;
        await swarm
          .host(at + 1)
          .dockerOk([
            ...[
              "network",
              "create",
              "--config-only",
              "--subnet",
              "172.30.5.0/24",
              "--gateway",
              ROUTER,
            ],
            ...["--ip-range", `${address}/32`, "--opt", "parent=eth0", "fixed"],
          ]);
        await manager.dockerOk([...create, "--config-from", "fixed", network]);
        await assertGateway(swarm, swarm.host(at + 1), { network, address, port: PORT + at });
      },
    );
  }
});

/** The task is a VPN's gateway without NAT, as docs/operate/firewall.md describes it. A veth pair stands for its tunnel. */
async function assertGateway(
  swarm: Swarm,
  host: Host,
  {
    network,
    address,
    port,
  }: { readonly network: string; readonly address: string; readonly port: number },
): Promise<void> {
  const [task] = await swarm.create(
    `vpn-${network}`,
    ...[
      "--network",
      network,
      "--publish",
      `${port}:80`,
      "--constraint",
      `node.hostname==${host.name}`,
    ],
    ...["--cap-add", "NET_ADMIN", "--sysctl", "net.ipv4.ip_forward=1", "--stop-signal", "SIGKILL"],
    ...["busybox", "httpd", "-f", "-h", "/etc"],
  );
  await swarm.meshApplied();
  const inspect = ["inspect", "--format", "{{.State.Pid}}", task?.containerID ?? ""];
  const pid = (await host.engineOk(inspect)).trim();
  const router = swarm.client();
  const curl = ["curl", "--fail", "--silent", "--show-error", "--max-time", "30"];
  await router.execOk([...curl, "--interface", BEHIND_ROUTER, `http://${address}/hostname`]);
  for (const { ip } of swarm.hosts) await router.execOk([...curl, `http://${ip}:${port}/hostname`]);

  const tunnel = `ip netns add site
    ip -n site link add wg0 up type veth peer name wg0 netns ${pid}
    nsenter -t ${pid} -n sh -ec 'ip addr add 10.8.0.1/24 dev wg0; ip link set wg0 up'
    ip -n site addr add 10.8.0.2/24 dev wg0
    ip -n site route add default via 10.8.0.1`;
  await host.execOk(["sh", "-ec", tunnel]);
  await router.execOk(["ip", "route", "replace", "10.8.0.0/24", "via", address]);
  const ping = ["ping", "-c", "1", "-W", "30"];
  await router.execOk([...ping, "10.8.0.2"]);
  await host.execOk(["ip", "netns", "exec", "site", ...ping, ROUTER]);
}
