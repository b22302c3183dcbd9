/** A part of `make search`: hosts get other addresses. Each test continues where the one before ended. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { REPOSITORY } from "../../src/lab/directories.ts";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "../support/get.ts";
import { managerStatuses } from "../support/manager-status.ts";
import { writeConfig } from "../support/writers.ts";

const WEFT = join(REPOSITORY, "bin/weft");
const HTTPD = ["--stop-signal", "SIGKILL", "busybox", "httpd", "-f"];
const FLUSH = "address flush dev eth0 scope global\n";
const FLOATING = "192.168.99.50/24";

interface NodeJson {
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string; readonly Addr: string };
  readonly ManagerStatus?: { readonly Reachability: string; readonly Addr: string };
}

describe("hosts with new addresses", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let [n1, n2, n3, n4] = [] as unknown as [Host, Host, Host, Host];
  const managers: Host[] = [];
  const addresses = new Map<Host, string>();
  let floating = [FLOATING];
  let last = 150;
  let written = 0;

  before(async () => {
    lab = await Lab.create({ hosts: 4, clients: 0, images: ["busybox"] });
    [n1, n2, n3, n4] = lab.hosts as [Host, Host, Host, Host];
    for (const host of lab.hosts) addresses.set(host, host.ip);
    await n1.addAddress(FLOATING);
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
    await n1.dockerOk(["swarm", "init", "--advertise-addr", n1.ip]);
    managers.push(n1);
    const token = (await n1.dockerOk(["swarm", "join-token", "-q", "worker"])).trim();
    const joining = ["swarm", "join", "--token", token, n1.ip];
    await n2.dockerOk([...joining, "--listen-addr", n2.ip]);
    for (const host of [n3, n4]) await host.dockerOk(joining);
    const onWorker = ["--constraint", "node.hostname==n4", "-p", "8080:80"];
    await n1.dockerOk(["service", "create", "-d", "--name", "web", ...onWorker, ...HTTPD]);
    await works();
  });
  after(() => lab?.[Symbol.asyncDispose]());

  test("the only manager follows its new address beside a floating one", async (context) => {
    await move(n1);
    await works(context);
  });

  test("each of two managers moves, also one that listens only at its address", async (context) => {
    await promote(n2);
    for (const host of [n1, n2]) {
      await move(host);
      await works(context);
    }
  });

  test("one of two managers boots with another address beside a floating one", async (context) => {
    await bootElsewhere(n1);
    await works(context);
  });

  test("the leader of three moves, and then both followers at once", async (context) => {
    await promote(n3);
    for (const status of ["Leader", "Reachable"]) {
      const statuses = await managerStatuses(n1);
      await Promise.all(managers.filter(({ name }) => statuses[name] === status).map(move));
      await works(context);
    }
  });

  test("'weft reconnect' restores a cluster whose hosts have all moved", async (context) => {
    floating = [];
    for (const change of [move, bootElsewhere]) {
      // A host that moved first would tell the others its new address.
      for (const host of lab.hosts) await host.execOk(["ip", "-batch", "-"], { stdin: FLUSH });
      await Promise.all(lab.hosts.map(change));
      for (const host of lab.hosts) {
        const info = ["info", "--format", "{{.Swarm.Error}}"];
        const isNamed = async () =>
          [await host.dockerOk(info), host.daemonLog()].every((text) =>
            text.includes("weft reconnect MANAGER"),
          );
        await until(isNamed, { what: `${host.name} to name the command` });
      }
      assert.match((await n2.exec([WEFT, "doctor"])).stdout, /weft reconnect\s+MANAGER/);
      const wrong = await n2.exec([WEFT, "reconnect", addresses.get(n4) ?? ""]);
      assert.match(wrong.stderr, /no manager of this cluster answers at/);
      for (const host of lab.hosts) await host.execOk([WEFT, "reconnect", addresses.get(n1) ?? ""]);
      await works(context);
    }
  });

  test("a manager and a worker get the address that the user names", async (context) => {
    for (const host of [n3, n4]) {
      const address = nextAddress(host);
      await host.addAddress(`${address}/24`);
      await host.execOk([WEFT, "reconnect", "--advertise-addr", address]);
    }
    await works(context);
  });

  test("'weft repair' gives one of three managers the others' state", async () => {
    await n3.stopDaemon();
    await n3.execOk(["sh", "-c", "echo damaged > /var/lib/weft/store/etcd/member/snap/db"]);
    assert.match(await n3.execOk([WEFT, "repair"]), /gets the other managers' state/);
    await n3.startDaemon();
    await works();
    assert.doesNotMatch(await n3.execOk(["ls", "/var/lib/weft"]), /replaced-store/);
  });

  function nextAddress(host: Host): string {
    const address = `192.168.99.${++last}`;
    addresses.set(host, address);
    return address;
  }

  /** On n1 the floating address comes first, so that it is the source of connections. */
  async function move(host: Host): Promise<void> {
    const added = [...(host === n1 ? floating : []), `${nextAddress(host)}/24`];
    const commands = added.map((cidr) => `address add ${cidr} dev eth0\n`).join("");
    await host.execOk(["ip", "-batch", "-"], { stdin: `${FLUSH}${commands}` });
  }

  async function bootElsewhere(host: Host): Promise<void> {
    await host.crash();
    await host.restart({ daemon: false });
    await move(host);
    await host.startDaemon();
  }

  async function promote(host: Host): Promise<void> {
    await n1.dockerOk(["node", "promote", host.name]);
    managers.push(host);
    await works();
  }

  /** Each manager accepts a write and lists all nodes at their addresses, and the published port answers. */
  async function works(context?: TestContext): Promise<void> {
    const startedAt = performance.now();
    const expected = [...addresses].map(([host, address]) => {
      const asManager = managers.includes(host) ? ` reachable ${address}:2377` : "";
      return `${host.name} ready ${address}${asManager}`;
    });
    for (const manager of managers) {
      const isRight = async () => {
        const nodes = (await get(manager.weftSocket, "/nodes")) as readonly NodeJson[];
        assert.deepEqual(nodes.map(described).toSorted(), expected);
        return (await writeConfig(manager, `config-${written++}`)) === undefined;
      };
      await until(isRight, { what: `${manager.name} to work` });
    }
    context?.diagnostic(
      `the managers worked after ${Math.round(performance.now() - startedAt)} ms`,
    );
    const url = `http://${addresses.get(n1)}:8080/`;
    const answers = async () => (await n3.exec(["curl", "-sm2", url])).code === 0;
    await until(answers, { what: "the published port to answer" });
  }
});

function described({ Description, Status, ManagerStatus: manager }: NodeJson): string {
  const asManager = manager === undefined ? "" : ` ${manager.Reachability} ${manager.Addr}`;
  return `${Description.Hostname} ${Status.State} ${Status.Addr}${asManager}`;
}
