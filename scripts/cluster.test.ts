import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

/** The current context leads to a manager, and only the second local Engine runs. A build fails, and names its context. */
const DOCKER = `case "$1 $2" in
"context inspect") echo '"Host": "ssh://root@n1"' ;;
"context ls") printf 'default unix:///a\\ndesktop unix:///b\\nweft ssh://root@n1\\n' ;;
version*) [ "$DOCKER_CONTEXT" != default ] ;;
build*) echo "build at \${DOCKER_CONTEXT:-weft}" >&2; exit 1 ;;
esac`;

/** Runs the script in a fresh checkout without Debian's tools, with these scripts as further programs. */
function failureWith(fakes: Record<string, string>, env: Record<string, string> = {}): string {
  using work = mkdtempDisposableSync(join(tmpdir(), "weft-tools-"));
  for (const path of ["scripts/cluster.sh", "packaging/container"])
    cpSync(join(import.meta.dirname, "..", path), join(work.path, path), { recursive: true });
  for (const name of ["dirname", "uname", "grep", "sed"]) {
    const program = execFileSync("sh", ["-c", 'command -v "$0"', name], { encoding: "utf8" });
    symlinkSync(program.trim(), join(work.path, name));
  }
  for (const [name, script] of Object.entries(fakes))
    writeFileSync(join(work.path, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const { status, stdout, stderr } = spawnSync(join(work.path, "scripts/cluster.sh"), {
    env: { PATH: work.path, HOSTS: "root@n1", ...env },
    encoding: "utf8",
  });
  assert.equal(status, 1);
  return stdout + stderr;
}

test("without Debian's tools and without Docker, make cluster says so in one line", () => {
  assert.match(failureWith({}), /^make cluster: this machine needs a running Docker.*\n$/);
});

test("a failed login is reported before the first container is built", () => {
  assert.match(failureWith({ docker: DOCKER, ssh: "exit 255" }), /^.*'ssh root@n1' works.*\n$/);
});

test("the build runs on a manager only if the environment names its context", () => {
  const fakes = { docker: DOCKER, ssh: "true" };
  assert.match(failureWith(fakes), /build at desktop/);
  assert.match(failureWith(fakes, { DOCKER_CONTEXT: "weft" }), /build at weft/);
});

test("a build in a container gets the file that WEFT_ETCD names", () => {
  using work = mkdtempDisposableSync(join(tmpdir(), "weft-tools-"));
  const docker = '#!/bin/sh\necho "$*" >>calls\n[ "$1" != create ] || echo box\n';
  writeFileSync(join(work.path, "docker"), docker, { mode: 0o755 });
  writeFileSync(join(work.path, "my etcd"), "");
  const script = join(import.meta.dirname, "../packaging/container/run.sh");
  const buildWith = (WEFT_ETCD: string) =>
    spawnSync(script, ["image", "out", "build.sh", "arm64"], {
      cwd: work.path,
      env: { PATH: `${work.path}:/usr/bin:/bin`, WEFT_ETCD },
      encoding: "utf8",
    });
  assert.equal(buildWith("absent").stderr, "WEFT_ETCD names absent, which is no file\n");
  assert.equal(buildWith("my etcd").status, 0);
  assert.match(
    readFileSync(join(work.path, "calls"), "utf8"),
    /^create .* WEFT_ETCD=(\S+) .*\ncp --follow-link \.\/my etcd box:\1\nstart /m,
  );
});
