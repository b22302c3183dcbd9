/** A daemon loads only the libraries that its role needs. A stray import costs each host megabytes. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";

/** Loads modules as `weft daemon` does, and lists the packages that came with them. */
const programFor = (module: string) => `
await import(${JSON.stringify(new URL(module, import.meta.url).href)});
const { createRequire } = process.getBuiltinModule("node:module");
const { cache } = createRequire(process.cwd() + "/x.js");
const packages = Object.keys(cache).flatMap((path) => /.*node_modules\\/((@[^/]+\\/)?[^/]+)/.exec(path)?.[1] ?? []);
const undici = process.moduleLoadList.filter((name) => name.includes("undici"));
console.log(JSON.stringify({ packages: [...new Set(packages)], undici }));
`;

async function loadedBy(module: string) {
  const options = ["--disable-warning=ExperimentalWarning", "--input-type=module"];
  const args = [...options, "-e", programFor(module)];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  return JSON.parse(stdout) as { packages: string[]; undici: string[] };
}

test("a manager does not load Node's own HTTP client", async () => {
  assert.deepEqual((await loadedBy("./manager/manager-role.ts")).undici, []);
});

test("a daemon loads neither the signing library nor Node's own HTTP client before it needs them", async () => {
  const { packages, undici } = await loadedBy("./daemon.ts");
  assert.ok(
    packages.includes("@grpc/grpc-js"),
    `the list is not of what is loaded: ${packages.join()}`,
  );
  assert.deepEqual(
    packages.filter((name) => /peculiar|reflect-metadata|tsyringe|asn1/.test(name)),
    [],
  );
  assert.deepEqual(undici, []);
});
