/** Flags of Docker's newest CLI that need a newer Engine than the recorded one. A fake Engine reports the version. */
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { testApi } from "../../src/daemon/api/testing/test-api.ts";
import { NEWEST_CLI, newestCliUnavailable } from "../../src/lab/docker-clis.ts";
import { runOk } from "../../src/lab/process.ts";

describe("Docker's newest CLI", { skip: newestCliUnavailable() ?? false }, () => {
  const api = testApi();
  const docker = (...lines: readonly string[]) =>
    runOk([NEWEST_CLI, "-H", api.host, ...lines.join(" ").split(" ")]);
  const inspected = async (what: string) =>
    (JSON.parse(await docker(what)) as readonly unknown[])[0];

  beforeEach(async () => {
    const version = JSON.stringify({ ApiVersion: "1.54", MinAPIVersion: "1.40" });
    api.engine.answers.set("GET /version", [200, version]);
    await api.backend.store.update((tx) => {
      for (const { description, ...node } of tx.list("node")) {
        assert.ok(description);
        const engine = { ...description.engine, engineVersion: "29.5.2" };
        tx.put("node", { ...node, description: { ...description, engine } });
      }
    });
  });

  it("sets and changes a service's newer settings", async () => {
    await docker(
      "service create --detach --no-resolve-image --name web --oom-score-adj 5",
      "--limit-memory 64m --memory-swap 32m --memory-swappiness 0",
      "--health-cmd true --health-start-interval 2s --ulimit memlock=9223372036854775807",
      "--mount type=image,src=tools,dst=/i,image-subpath=bin",
      "--mount type=volume,src=data,dst=/v,volume-subpath=own",
      "--mount type=bind,src=/b,dst=/b,bind-create-src,ro,bind-recursive=readonly,bind-propagation=rprivate",
      "busybox",
    );
    await docker("service update --detach --oom-score-adj -5 web");
    const Mounts = [
      { BindOptions: { CreateMountpoint: true, ReadOnlyForceRecursive: true } },
      { VolumeOptions: { Subpath: "own" } },
      { ImageOptions: { Subpath: "bin" } },
    ];
    const service = await inspected("service inspect web");
    const hasTemplate = (TaskTemplate: object) =>
      assert.partialDeepStrictEqual(service, { Spec: { TaskTemplate } });
    hasTemplate({ Resources: { SwapBytes: 32 * 2 ** 20, MemorySwappiness: 0 } });
    hasTemplate({ ContainerSpec: { OomScoreAdj: -5, Healthcheck: { StartInterval: 2e9 } } });
    for (const mount of Mounts) hasTemplate({ ContainerSpec: { Mounts: [mount] } });
  });

  it("asks for a subnet by its size, and reads the network's status", async () => {
    await docker("network create --driver overlay --subnet 0.0.0.0/22 lan");
    const Subnets = { "10.0.4.0/22": { IPsInUse: 3, DynamicIPsAvailable: 1_021 } };
    assert.partialDeepStrictEqual(await inspected("network inspect lan"), {
      Status: { IPAM: { Subnets } },
    });
  });
});
