/** `make cluster` on a machine that builds in a Debian container. Each test builds on the one before. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { releaseUnavailable } from "../../src/lab/releases.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { BootedHost } from "./booted-host.ts";
import { Laptop } from "./laptop.ts";

const MAKE = "make cluster HOSTS=root@n1";
/** The status of make after a failed command. */
const FAILED = 2;
/** The server reaches no mirror, so it already has what Weft's package depends on. */
const PACKAGES = ["openssh-server", "dbus", "docker.io", "nftables", "iputils-ping", "libatomic1"];

const skip = (await labUnavailable()) ?? (await releaseUnavailable("trixie"));

describe("make cluster without Debian's tools", { skip: skip ?? false }, () => {
  let lab: Lab;
  let laptop: Laptop;
  let n1: BootedHost;

  before(async () => {
    lab = await Lab.create({
      hosts: 1,
      engine: false,
      isFresh: true,
      releases: ["bookworm"],
      including: PACKAGES,
    });
    [n1, laptop] = await Promise.all([BootedHost.boot(lab.host(1)), Laptop.create(lab.client())]);
    await n1.sh("echo 'Acquire::Retries 0;' > /etc/apt/apt.conf");
  });
  after(() => lab?.[Symbol.asyncDispose]());

  const packages = () => laptop.sh("find dist -name '*.deb' -o -name '*.rpm'");

  it("says in one line that Docker does not run", async () => {
    assert.match(await laptop.sh(MAKE, FAILED), /^make cluster: .* running Docker.*\nmake: .*\n$/);
  });

  it("reports a failed login before it prepares the container", async () => {
    await laptop.startDocker();
    assert.match(await laptop.sh(MAKE, FAILED), /Host key verification failed[^]*'ssh root@n1'/);
    assert.equal(await laptop.sh("docker images --format '{{.Repository}}'"), "debian\n");
  });

  it("builds no package for a refused host, and its advice works as pasted", async () => {
    await laptop.meet(n1);
    await n1.host.addLink("10.7.0.100/24");
    const refusal = await laptop.sh(`${MAKE} SETUP=--dry-run`, FAILED);
    const advice = /^ +(make cluster .*)$/m.exec(refusal)?.[1] ?? assert.fail(refusal);
    assert.match(await laptop.sh(advice), /\nPlan\n +root@n1 +install Weft/);
    await n1.sh("ip address flush eth1");
    assert.equal(await packages(), "");
  });

  it("builds only the host's package, and makes a cluster that the printed context reaches", async () => {
    const output = await laptop.sh(MAKE);
    const architecture = await n1.sh("dpkg --print-architecture");
    assert.match(await packages(), new RegExp(`^\\S+_${architecture}\\.deb\\n$`));
    // The container has no micromamba, so the package has npm's Node.js.
    assert.match(await n1.sh("dpkg --status weft"), /^Depends:.* libatomic1,/m);
    await laptop.sh(/docker context create .*/.exec(output)?.[0] ?? assert.fail(output));
    assert.match(await laptop.sh("docker node ls"), /n1 +Ready +Active +Leader/);
    const [path] = /export PATH=.*/.exec(output) ?? assert.fail(output);
    assert.match(await laptop.sh(`${path}; weft nodes`), /n1/);
  });

  it("builds nothing for the next installation, also not on the manager of that context", async () => {
    const list = "find dist -type f -printf '%p %C@\\n'; docker --context default images -aq";
    // The Engine lists images of the same second in any order.
    const built = async () => (await laptop.sh(list)).split("\n").toSorted();
    const first = await built();
    await n1.apt("purge", "weft");
    assert.match(await laptop.sh(MAKE), /install Weft[^]*The cluster is ready/);
    assert.deepEqual(await built(), first);
    assert.equal(await n1.sh("docker images -aq"), "");
    assert.equal(await laptop.sh("docker --context default ps -aq"), "");
  });
});
