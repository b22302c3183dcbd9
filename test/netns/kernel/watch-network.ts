/** Changes an empty network namespace step by step, and prints the events of each step as JSON. */
import { execFileSync } from "node:child_process";
import { changeNetwork } from "../../../src/kernel/routes/change-network.ts";
import { type NetworkEvent, watchNetwork } from "../../../src/kernel/routes/network-events.ts";
import { until } from "../../../src/lab/until.ts";

/** More than the socket's buffer holds. */
const FLOOD = 30_000;

function batch(tool: string, ...lines: readonly string[]): void {
  execFileSync(tool, ["-batch", "-"], { input: lines.join("\n"), stdio: "pipe" });
}

batch("ip", "link set lo up", "link add old0 type veth peer name old1", "link set old0 up");
batch("ip", "address add 10.1.0.1/24 dev old0");
// The kernel reports no setting that stays as it is.
execFileSync("sysctl", [
  "-qw",
  "net.ipv4.conf.all.rp_filter=0",
  "net.ipv4.conf.default.rp_filter=0",
]);
const events: NetworkEvent[] = [];
let gaps = 0;
const watcher = watchNetwork({ onEvent: (event) => events.push(event), onGap: () => gaps++ });

/** A last change marks the end of the step's events. */
async function step(work: () => unknown): Promise<readonly NetworkEvent[]> {
  await work();
  batch("ip", "rule add priority 7 lookup 7", "rule delete priority 7");
  const isEnd = (event: NetworkEvent) =>
    event.kind === "rule" && event.rule.priority === 7 && event.isDeleted;
  await until(() => events.some(isEnd), { what: "the last event", intervalMs: 5 });
  return events.splice(0).slice(0, -2);
}

const route = { table: "main", destination: "10.2.0.9", device: "old0" };
const steps = {
  own: await step(() => changeNetwork([{ kind: "route.replace", route, protocol: 147 }])),
  foreign: await step(() => batch("ip", "route delete 10.2.0.9")),
  down: await step(() => batch("ip", "link set old0 down")),
  deleted: await step(() => batch("ip", "link delete old0")),
  added: await step(() => {
    batch("ip", "link add br0 type bridge", "link add vx0 type vxlan id 7 dstport 4789");
    batch(
      "ip",
      "link set vx0 master br0",
      "neighbour add 10.3.0.2 lladdr 02:00:00:00:00:02 dev vx0",
    );
    batch("bridge", "fdb add 02:00:00:00:00:02 dev vx0 dst 192.0.2.2 self permanent");
  }),
  settings: await step(() =>
    changeNetwork(
      ["all", "vx0"].map((device) => ({
        kind: "sysctl.set",
        path: `net/ipv4/conf/${device}/rp_filter`,
        value: "1",
      })),
    ),
  ),
  afterGap: await step(async () => {
    const flood = Array.from(
      { length: FLOOD },
      (_, n) => `route add 10.4.${n >> 8}.${n & 255} dev lo`,
    );
    batch("ip", ...flood, "link add new0 type bridge");
    await until(() => gaps > 0, { what: "the report of lost events", intervalMs: 5 });
    batch("ip", "address add 10.5.0.1/32 dev new0");
  }),
};
watcher.close();
console.log(JSON.stringify(steps));
