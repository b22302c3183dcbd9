import type { Machine } from "../../src/lab/machine.ts";

/** The bytes that the machine has received on its link to the lab's LAN. */
export async function receivedBytes(machine: Machine): Promise<number> {
  const table = await machine.execOk(["cat", "/proc/net/dev"]);
  const count = /^ *eth0: *(\d+)/m.exec(table)?.[1];
  if (count === undefined) throw new Error(`${machine.name} has no eth0:\n${table}`);
  return Number(count);
}
