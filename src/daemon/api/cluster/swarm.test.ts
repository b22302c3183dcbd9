/** The cluster itself over the API. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createRootCA } from "../../../manager/ca/root-ca.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { testApi, textOf } from "../testing/test-api.ts";
import { encodeTlsInfo } from "../wire/trust-root.ts";

const api = testApi();
const { get, post, refusal } = api;

describe("the swarm", () => {
  it("is created, joined and left by the node", async () => {
    api.backend.part = "outside";
    assert.equal(await post("/swarm/init", { ListenAddr: "0.0.0.0:2377" }), NODE_ID);
    assert.match(
      api.backend.calls[0] ?? "",
      /"availability":"active".*|"heartbeatPeriod":5000000000/,
    );
    await get("/swarm/leave?force=1", { method: "POST" });
    await post("/swarm/join", { JoinToken: "t", RemoteAddrs: ["192.168.99.100:2377"] });
    assert.match(api.backend.calls[2] ?? "", /^join .*"remoteAddrs":\["192.168.99.100:2377"\]/);
    assert.equal((await ask(api.host, "/swarm/leave", { method: "POST" })).status, 200);
  });

  it("is refused with invalid numbers", async () => {
    api.backend.part = "outside";
    const init = (numbers: object) =>
      refusal("/swarm/init", { method: "POST", body: JSON.stringify(numbers) });
    const range = "Datapath port number is not in valid range (1024-49151)";
    for (const [numbers, message] of [
      [{ SubnetSize: 30 }, "subnet size is out of range: 30"],
      [
        { DefaultAddrPool: ["10.20.0.0/16"], SubnetSize: 8 },
        'invalid CIDR: "10.20.0.0/16". Subnet size is too small for pool: 8',
      ],
      [
        { DefaultAddrPool: ["10.0.0.0/33"], SubnetSize: 24 },
        'invalid base pool "10.0.0.0/33": invalid CIDR address: 10.0.0.0/33',
      ],
      [{ DataPathPort: 80 }, `${range} : 80`],
      [{ DataPathPort: 49_152 }, `${range} : 49152`],
    ] as const)
      assert.deepEqual(await init(numbers), [400, message]);
    assert.deepEqual(api.backend.calls, []);
  });

  it("shows its join tokens and rotates them", async () => {
    const swarm = await get("/swarm");
    assert.deepEqual(swarm["JoinTokens"], { Worker: "SWMTKN-1-w", Manager: "SWMTKN-1-m" });
    await post(
      `/swarm/update?version=${textOf(swarm["Version"]?.["Index"])}&rotateWorkerToken=true`,
      {
        ...(swarm["Spec"] as object),
        Orchestration: { TaskHistoryRetentionLimit: 9 },
      },
    );
    assert.deepEqual(api.backend.calls, ["rotate worker"]);
    assert.equal(
      api.backend.store.view().list("cluster")[0]?.spec.orchestration.taskHistoryRetentionLimit,
      9,
    );
  });

  it("uses the user's own root, and never stores or shows its key", async () => {
    const swarm = await get("/swarm");
    const version = textOf(swarm["Version"]?.["Index"]);
    const spec = swarm["Spec"] ?? {};
    const caConfig = { ...spec["CAConfig"], ForceRotate: 1, SigningCACert: "c", SigningCAKey: "k" };
    await post(`/swarm/update?version=${version}`, { ...spec, CAConfig: caConfig });
    assert.deepEqual(api.backend.calls, [
      `change root ${JSON.stringify({ forceRotate: 1, signingCACert: "c", signingCAKey: "k" })}`,
    ]);
    const after = await get("/swarm");
    assert.deepEqual(after["Spec"]?.["CAConfig"], {
      NodeCertExpiry: 7_776_000_000_000_000,
      ForceRotate: 1,
    });
    assert.deepEqual(
      await refusal(`/swarm/update?version=${version}`, {
        method: "POST",
        body: JSON.stringify({ ...spec, CAConfig: { ...caConfig, ForceRotate: 2 } }),
      }),
      [500, "rpc error: code = Unknown desc = update out of sequence"],
    );
    assert.equal(api.backend.calls.length, 1);
  });

  it("shows the new root during a rotation, and the certificate that each node reports", async () => {
    const [old, next] = [await createRootCA(Date.now()), await createRootCA(Date.now())];
    const tlsInfo = { trustRoot: "both", certIssuerSubject: "aa", certIssuerPublicKey: "bb" };
    await api.backend.store.update((tx) => {
      for (const cluster of tx.list("cluster")) {
        const rootRotation = { certificate: next.certificate, crossSigned: "" };
        tx.put("cluster", { ...cluster, rootCACertificate: old.certificate, rootRotation });
      }
      const node = tx.get("node", NODE_ID);
      if (node?.description === undefined) throw new Error("the node has no description");
      tx.put("node", { ...node, description: { ...node.description, tlsInfo } });
    });
    const swarm = await get("/swarm");
    assert.deepEqual(swarm["RootRotationInProgress"], true);
    assert.deepEqual(swarm["TLSInfo"], {
      ...encodeTlsInfo(next.certificate),
      TrustRoot: old.certificate,
    });
    const node = await get(`/nodes/${NODE_ID}`);
    assert.deepEqual(node["Description"]?.["TLSInfo"], {
      TrustRoot: "both",
      CertIssuerSubject: "aa",
      CertIssuerPublicKey: "bb",
    });
  });

  for (const [part, words] of [
    [
      "outside",
      /^This node is not a swarm manager. Use "docker swarm init" or "docker swarm join"/,
    ],
    ["worker", /^This node is not a swarm manager. Worker nodes can't be used to view or modify/],
  ] as const) {
    it(`is closed to a node that is ${part}`, async () => {
      api.backend.part = part;
      for (const path of [
        "/services",
        "/nodes/x",
        "/tasks",
        "/swarm",
        "/secrets",
        "/services/x/logs?stdout=1",
      ]) {
        const [status, message] = await refusal(path);
        assert.equal(status, 503, path);
        assert.match(message, words);
      }
    });
  }
});
