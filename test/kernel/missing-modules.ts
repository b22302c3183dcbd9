/** Tests the messages of a host without WireGuard and SCTP. The services stay for the next tests. */
import { existsSync, rmSync, writeFileSync } from "node:fs";
import type { TestContext } from "node:test";
import { until } from "../../src/lab/until.ts";
import type { Swarm } from "../support/swarm.ts";
import { diagnosed, HEALTHY, PYTHON, SCTP_PROGRAM, TEXT } from "./members.ts";

/** An encrypted network with a task of this service on each host. */
export const ENCRYPTED = "private";
export const WEB = "web";
/** A service with one task, on the second host, in the encrypted network too. */
export const TALK = "talk";
export const TALK_PORT = 3868;

/** Each task serves its name, and a file of some megabytes that consists of the known text. */
const SERVE = `yes ${TEXT} | head -c 8000000 >/tmp/large; hostname >/tmp/name; exec httpd -f -h /tmp`;
/** The task's program is the host's Python. */
const FROM_HOST = ["/usr", "/lib", "/lib64", SCTP_PROGRAM].flatMap((path) => [
  "--mount",
  `type=bind,source=${path},target=${path},readonly`,
]);

/** As `docker service ps` shows it. */
const REASON = /no encryption on .*n2 has no WireGuard in its kernel/;

const MODULES = ["wireguard", "sctp"];
const MODPROBE_FILE = "/etc/modprobe.d/weft-test.conf";
/** An earlier file in the same guest may have loaded one. */
const isLoaded = MODULES.some((name) => existsSync(`/sys/module/${name}`));

/** Call it before a node joins, which makes the kernel load WireGuard. */
export function hideModules(): void {
  writeFileSync(MODPROBE_FILE, MODULES.map((name) => `install ${name} /bin/false\n`).join(""));
}

export function showModules(): void {
  rmSync(MODPROBE_FILE, { force: true });
}

export async function missingModules(swarm: Swarm, context: TestContext): Promise<void> {
  if (isLoaded) {
    context.skip("this kernel has loaded WireGuard or SCTP before, so it cannot lack them");
    showModules();
  }
  try {
    await createServices(swarm);
    if (!isLoaded) await namesBoth(swarm);
  } finally {
    showModules();
  }
  for (const service of [WEB, TALK]) await swarm.converged(service);
}

async function createServices(swarm: Swarm): Promise<void> {
  await swarm.docker("network", "create", "--driver", "overlay", "--opt", "encrypted", ENCRYPTED);
  const create = ["service", "create", "--detach", "--stop-signal", "SIGKILL"];
  const inNetwork = [...create, "--network", ENCRYPTED];
  const web = ["--name", WEB, "--mode", "global", "busybox", "sh", "-c", SERVE];
  await swarm.docker(...inNetwork, ...web);
  const talk = ["--name", TALK, "--constraint", `node.hostname==${swarm.host(2).name}`];
  const publish = ["--publish", `${TALK_PORT}:${TALK_PORT}/sctp`, ...FROM_HOST];
  const program = [PYTHON, SCTP_PROGRAM, "serve", `${TALK_PORT}`];
  await swarm.docker(...inNetwork, ...talk, ...publish, "busybox", ...program);
}

async function namesBoth(swarm: Swarm): Promise<void> {
  for (const service of [WEB, TALK]) {
    const isNamed = async () =>
      (await swarm.tasks(service)).some(({ Status }) => REASON.test(Status.Err ?? ""));
    await until(isNamed, { what: `the reason why ${service} waits` });
  }
  await diagnosed(
    swarm.host(2),
    /kernel has no SCTP: tasks here cannot serve 3868\/sctp/,
    /has no WireGuard in its kernel: it runs no task of an encrypted network/,
    HEALTHY,
  );
}
