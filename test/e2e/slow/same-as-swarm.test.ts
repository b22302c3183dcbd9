/**
 * The same stack files on Weft and on a Docker Swarm, one host each. The services' definitions, and what their programs
 * see inside the containers, have to be the same after each change.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { recordOf } from "../../../src/base/data/decode.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  COMBINATIONS,
  DIFFERENCES,
  differingLines,
  INSIDE_VIEW,
  NETWORKS,
  viewOf,
} from "./inside-view.ts";

const FILES = join(REPOSITORY, "test/e2e/stacks/swarm");
const SETTLED_MS = 180_000;
/** In a list of services: one that waits for a task, or a job for its end. */
const UNSETTLED = /(?:replicated |global |\()(\d+)\/(?!\1\b)\d/;

/** Fields of a container that the Engine gets from its service. */
const HOST_FIELDS = [
  ...["CapAdd", "CapDrop", "Memory", "NanoCpus", "PidsLimit", "Ulimits", "Sysctls", "Init"],
  ...["ReadonlyRootfs", "ExtraHosts", "Dns", "DnsSearch", "LogConfig"],
] as const;
const FIELDS = [
  ...["User", "Cmd", "Entrypoint", "WorkingDir", "Tty", "OpenStdin", "StopSignal", "Healthcheck"],
  "Image",
] as const;

/** What a program can find out about its container. */
const LOOK = `
  env | sort; id; hostname; pwd; ulimit -Hn; ulimit -p
  grep -E 'Cap|NoNewPrivs|Seccomp' /proc/1/status
  grep -v ip6 /etc/hosts | awk '{$1 = ""; print}' | sort; cat /etc/resolv.conf
  for f in /run/secrets/* /etc/site.conf /etc/db.conf; do [ ! -e $f ] || { stat -c '%n %a %u %g' $f; cat $f; }; done
  for d in /cache /data /named /scratch /var/www/uploads /host/share; do
    awk -v d=$d '$5 == d { sub(/.* - /, ""); print d, $1 }' /proc/self/mountinfo
  done`;

interface Side {
  readonly host: Host;
  readonly docker: (args: readonly string[], stdin?: string) => Promise<string>;
}

describe("stacks on Weft and on a Docker Swarm", {
  skip: (await labUnavailable()) ?? false,
}, () => {
  let lab: Lab;
  let sides: readonly Side[];

  const both = (args: readonly string[], stdin?: string) =>
    Promise.all(sides.map(({ docker }) => docker(args, stdin)));
  const deploy = async (stack: string, files: readonly string[], stdin?: string) => {
    const named = files.flatMap((file) => ["--compose-file", file]);
    await both(
      ["stack", "deploy", "--detach=false", "--resolve-image", "never", ...named, stack],
      stdin,
    );
    await compare(stack);
  };
  /** Waits until both have the same tasks, and compares them. */
  const compare = async (stack: string) => {
    const format = "{{.Name}} {{.Mode}} {{.Replicas}} {{.Image}} {{.Ports}}";
    const list = ["stack", "services", "--format", format, stack];
    let shown: readonly string[] = [];
    const areReady = async () => {
      shown = (await both(list)).map((text) => text.split("\n").sort().join("\n"));
      return shown[0] === shown[1] && !UNSETTLED.test(shown[0] ?? "");
    };
    await until(areReady, { what: `${stack} to be the same`, timeoutMs: SETTLED_MS }).catch(() =>
      assert.fail(shown.join("\n\n")),
    );
    // The counts are right while a replaced container still stops.
    const areSame = async () => {
      const [weft, swarm] = await Promise.all(sides.map((side) => programsOf(side, stack)));
      assert.deepEqual(weft, swarm);
      assert.notDeepEqual(weft, {});
      return true;
    };
    await until(areSame, { what: `the same programs in ${stack}`, timeoutMs: SETTLED_MS });
  };

  before(async () => {
    lab = await Lab.create({ hosts: 2, clients: 0, images: ["busybox"] });
    const [ours, theirs] = [lab.host(1), lab.host(2)];
    await ours.startDaemon();
    sides = [
      { host: ours, docker: (args, stdin) => typed(ours, "/run/weft.sock", args, stdin) },
      { host: theirs, docker: (args, stdin) => typed(theirs, "/run/docker.sock", args, stdin) },
    ];
    for (const { host, docker } of sides) {
      await docker(["swarm", "init", "--advertise-addr", host.ip]);
    }
  });
  after(() => lab?.[Symbol.asyncDispose]());

  it("a blog is deployed, updated and rolled back", async () => {
    await deploy("blog", ["blog.yml"]);
    await deploy("blog", ["blog.yml", "blog-update.yml"]);
    await both(["service", "rollback", "blog_app"]);
    await compare("blog");
    await both(["stack", "rm", "blog"]);
  });

  for (const stack of ["edge", "agent", "templates"]) {
    it(`${stack}.yml runs the same programs`, async () => {
      await deploy(stack, [`${stack}.yml`]);
      await both(["stack", "rm", stack]);
    });
  }

  it("jobs.yml runs the same programs, also as Windows saves it", async () => {
    const text = readFileSync(join(FILES, "jobs.yml"), "utf8");
    await deploy("windows", ["-"], `\uFEFF${text.replaceAll("\n", "\r\n")}`);
    await both(["stack", "rm", "windows"]);
  });

  it("a task sees only the listed differences, with each set of networks and ports", async () => {
    for (const [name, prefix] of Object.entries(NETWORKS))
      await both(["network", "create", "--driver=overlay", `--subnet=${prefix}0/24`, name]);
    for (const [index, { name, networks, port }] of COMBINATIONS.entries()) {
      await both([
        ...["service", "create", "--detach", "--no-resolve-image", `--name=${name}`],
        ...networks.map((network) => `--network=${network}`),
        ...(port === "none"
          ? []
          : [`--publish=mode=${port},published=${18_100 + index},target=80`]),
        ...["busybox", "httpd", "-f"],
      ]);
    }
    const list = ["service", "ls", "--filter=name=port-", "--format={{.Replicas}}"];
    const allRun = async () => !(await both(list)).join().includes("0/1");
    await until(allRun, { what: "all tasks to run", timeoutMs: SETTLED_MS });
    const unlisted: string[] = [];
    const unseen = new Set(DIFFERENCES.map(({ reason }) => reason));
    for (const combination of COMBINATIONS) {
      const [weft = [], swarm = []] = await Promise.all(
        sides.map(({ host }) => insideOf(host, combination.name, combination.networks)),
      );
      for (const network of combination.networks)
        assert.ok(weft.includes(`name: tasks.${combination.name}.${network} <${network}>`));
      for (const line of differingLines(weft, swarm)) {
        const listed = DIFFERENCES.find(
          ({ appliesTo, lines }) => appliesTo(combination) && lines.test(line),
        );
        if (listed === undefined) unlisted.push(`${combination.name}: ${line}`);
        else unseen.delete(listed.reason);
      }
    }
    assert.deepEqual({ unlisted, unseen: [...unseen] }, { unlisted: [], unseen: [] });
  });
});

async function insideOf(
  host: Host,
  service: string,
  networks: readonly string[],
): Promise<readonly string[]> {
  const filter = `label=com.docker.swarm.service.name=${service}`;
  const id = (await host.engineOk(["ps", "--quiet", "--filter", filter])).trim();
  const script = ["sh", "-c", INSIDE_VIEW, "sh", service, ...networks];
  return viewOf(await host.engineOk(["exec", id, ...script]), id);
}

/** Runs Docker's CLI in the directory of the stack files. */
async function typed(
  host: Host,
  socket: string,
  args: readonly string[],
  stdin?: string,
): Promise<string> {
  const script = `cd "$1" && export DOCKER_HOST="unix://$2" && shift 2 && exec docker "$@"`;
  const command = ["sh", "-c", script, "sh", FILES, socket, ...args];
  return (await host.execOk(command, stdin === undefined ? {} : { stdin })).trim();
}

/** The stack's running containers, by task. */
async function programsOf(
  { host }: Side,
  stack: string,
): Promise<Readonly<Record<string, unknown>>> {
  const filter = `label=com.docker.stack.namespace=${stack}`;
  const ids = (await host.engineOk(["ps", "--quiet", "--filter", filter])).split("\n");
  const found = ids.filter(Boolean).map(async (id): Promise<[string, unknown]> => {
    const [inspected] = (await host.engineJson(["inspect", id])) as readonly unknown[];
    const { Name, Config, HostConfig } = recordOf(inspected);
    const [service = "", slot = ""] = String(Name).slice(1).split(".");
    const config = recordOf(Config);
    const ofHost = recordOf(HostConfig);
    const inside = await host.engineOk(["exec", id, "sh", "-c", LOOK]);
    const program = {
      ...Object.fromEntries(FIELDS.map((name) => [name, config[name] ?? null])),
      ...Object.fromEntries(HOST_FIELDS.map((name) => [name, ofHost[name] ?? null])),
      inside: inside.replaceAll(host.name, "HOST").replaceAll(id, "ID").split("\n"),
    };
    return [`${service} ${/^\d+$/.test(slot) ? slot : ""}`, program];
  });
  return Object.fromEntries((await Promise.all(found)).sort(([a], [b]) => (a < b ? -1 : 1)));
}
