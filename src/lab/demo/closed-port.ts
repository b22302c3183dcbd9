/** A step of the tour: a task of another service reaches a published port, and no other port of its task. */
import type { Host } from "../host.ts";
import { until } from "../until.ts";
import type { Screen } from "./screen.ts";

const PUBLISHED_PORT = 8081;
const OTHER_PORT = 5432;
const SERVE = `httpd -h /etc -p 80 && httpd -h /etc -p ${OTHER_PORT} && exec sleep 3600`;
const TIMEOUT_MS = 30_000;

/** Resolves with the fault, if there is one. */
export async function showClosedPort(manager: Host, screen: Screen): Promise<string | undefined> {
  screen.title("Only the published port is open");
  screen.note(`The service shop listens at 80 and ${OTHER_PORT}, and publishes only 80.`);
  const show = (words: readonly string[]) =>
    screen.command(`${manager.name}#`, ["docker", ...words]);
  for (const [at, name] of ["shop", "visitor"].entries()) {
    const create = ["service", "create", "--detach", "--name", name];
    const words = [
      ...create,
      "--publish",
      `${PUBLISHED_PORT + at}:80`,
      "busybox",
      "sh",
      "-c",
      SERVE,
    ];
    show(words);
    await manager.dockerOk(words);
  }
  const request = (task: string, address: string, port: number) => {
    return ["exec", task, "timeout", "3", "wget", "-qO-", `http://${address}:${port}/hostname`];
  };
  const answered = async (words: readonly string[], what: string) => {
    await until(() => manager.dockerOk(words), { what, timeoutMs: TIMEOUT_MS });
    show(words);
    screen.right(what);
  };
  await answered(request("shop", "127.0.0.1", OTHER_PORT), `shop answers itself at ${OTHER_PORT}`);
  await answered(
    request("visitor", manager.ip, PUBLISHED_PORT),
    "visitor reaches the published port",
  );
  const listed = await manager.dockerOk([
    "exec",
    "shop",
    "ip",
    "-4",
    "-o",
    "address",
    "show",
    "eth0",
  ]);
  const address = /inet ([\d.]+)/.exec(listed)?.[1];
  if (address === undefined) return `shop's task has no address: ${listed}`;
  const forbidden = request("visitor", address, OTHER_PORT);
  show(forbidden);
  const { code } = await manager.docker(forbidden);
  if (code === 0) return `visitor reaches port ${OTHER_PORT} of shop's task`;
  screen.right(`visitor gets no answer from port ${OTHER_PORT} of shop's task`);
  return undefined;
}
