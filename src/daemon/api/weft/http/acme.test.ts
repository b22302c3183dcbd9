import assert from "node:assert/strict";
import { test } from "node:test";
import { accountWith } from "../../../../manager/acme/account.ts";
import { routedService } from "../../../../manager/acme/testing/routed-services.ts";
import { TestAuthority } from "../../../../manager/acme/testing/test-authority.ts";
import { chooseCertificate } from "../../../../manager/store/queries/certificate-choice.ts";
import {
  acmeAccountIn,
  putAcmeAccount,
  putDNSZones,
  putHostRecord,
} from "../../../../manager/store/records/acme-records.ts";
import { testApi } from "../../testing/test-api.ts";

const api = testApi();
const authority = await TestAuthority.create();
const account = accountWith({ email: "me@example.com", directory: "https://127.0.0.1:1/dir" });
const post = (body: unknown) => ({ method: "POST", body: JSON.stringify(body) }) as const;

async function storeRecords(host = "a.test"): Promise<void> {
  const times = { notBeforeMs: 0, renewAtMs: Date.UTC(2040, 0), notAfterMs: Date.UTC(2041, 0) };
  const issued = { id: "", pem: "PRIVATE", directory: account.directory, ...times };
  await api.backend.store.update((tx) => {
    putAcmeAccount(tx, account);
    putHostRecord(tx, { host, issued });
  });
}

test("the status has the account and each name, and no key", async () => {
  await storeRecords();
  await api.put(routedService("shop", "a.test"));
  assert.deepEqual(await api.get("/weft/acme"), {
    Account: { Email: "me@example.com", Directory: account.directory },
    Certificates: [
      {
        Host: "a.test",
        Service: "shop",
        ExpiresAt: "2041-01-01T00:00:00.000Z",
        NextOrderAt: "2040-01-01T00:00:00.000Z",
      },
    ],
  });
});

test("wrong settings are refused, and an issuer that does not answer changes nothing", async () => {
  const good = { Email: "me@example.com", Directory: account.directory, Agree: true };
  for (const [wrong, message] of [
    [{ Agree: false }, /terms of service/],
    [{ Email: "me" }, /one email address/],
    [{ Email: "a@example.com,b@example.com" }, /one email address/],
    [{ Directory: "" }, /directory's URL/],
    [{ Directory: "http://127.0.0.1:1/dir" }, /with HTTPS/],
    [{ Directory: "https://me:word@127.0.0.1:1/" }, /without a password/],
    [{ EABKeyID: "id" }, /needs both/],
    [{ EABKeyID: "id", EABHMACKey: "not base64" }, /needs both/],
    [{ Roots: account.key }, /root certificates/],
    [{ Roots: "-----BEGIN CERTIFICATE-----\nAA\n-----END CERTIFICATE-----" }, /root certif/],
    [{}, /^no account was made at https:\/\/127.0.0.1:1\/dir: /],
  ] as const) {
    const [status, text] = await api.refusal("/weft/acme/enable", post({ ...good, ...wrong }));
    assert.equal(status, 400);
    assert.match(text, message);
  }
  assert.equal(acmeAccountIn(api.backend.store.view()), undefined);
  assert.match((await api.refusal("/weft/acme/retry", post({})))[1], /not enabled/);
});

test("the account and the certificates are no secrets that a user can list, change or mount", async () => {
  await storeRecords();
  assert.deepEqual(await api.list("/secrets"), []);
  const records = api.backend.store.view().list("secret");
  assert.equal(records.length, 2);
  for (const { id, spec } of records) {
    for (const reference of [id, id.slice(0, 8), spec.name]) {
      for (const method of ["GET", "DELETE"])
        assert.equal((await api.refusal(`/secrets/${reference}`, { method }))[0], 404);
    }
    const set = await api.refusal("/weft/secrets/set", post({ Name: spec.name, Data: "eA==" }));
    assert.match(set[1], /invalid name/);
    const Secrets = [{ SecretID: id, SecretName: spec.name, File: { Name: "key" } }];
    const service = { Name: "a", TaskTemplate: { ContainerSpec: { Image: "nginx", Secrets } } };
    assert.match((await api.refusal("/services/create", post(service)))[1], /secret not found/);
  }
});

test("a route's secret can be replaced, but neither removed nor replaced by a broken file", async () => {
  const content = (text: string) => ({ Name: "pem", Data: Buffer.from(text).toString("base64") });
  const served = () => chooseCertificate(api.backend.store.view(), "a.test", Date.now())?.pem;
  await api.put(routedService("shop", "a.test", { "weft.http.tls": "pem" }));
  const first = await authority.issue({ hosts: ["a.test"] });
  const second = await authority.issue({ hosts: ["a.test"] });
  for (const { pem } of [first, second]) {
    await api.post("/weft/secrets/set", content(pem));
    assert.equal(served(), pem);
  }
  const [, broken] = await api.refusal("/weft/secrets/set", post(content(first.chain)));
  assert.match(broken, /service shop keeps its certificate, .* the secret pem has no private key/);
  const other = content((await authority.issue({ hosts: ["b.test"] })).pem);
  assert.match((await api.refusal("/weft/secrets/set", post(other)))[1], /a.test keeps its cert/);
  const [, used] = await api.refusal("/secrets/pem", { method: "DELETE" });
  assert.match(used, /secret 'pem' is in use by the following service: shop/);
  assert.equal(served(), second.pem);
});

test("only an issuer's certificates can be renewed", async () => {
  await storeRecords();
  await api.put(routedService("shop", "a.test,new.test"));
  await api.put(routedService("own", "own.test", { "weft.http.tls": "pem" }));
  for (const [Hosts, message] of [
    [[], /either names or --all/],
    [["a.test", "b.test"], /no service has the name b.test/],
    [["new.test"], /no certificate to renew/],
    [["own.test"], /uses the secret pem/],
  ] as const)
    assert.match((await api.refusal("/weft/acme/renew", post({ Hosts })))[1], message);
  const status = async () => JSON.stringify(await api.get("/weft/acme"));
  assert.doesNotMatch(await status(), /Renewal/);
  for (const request of [{ All: true }, { Hosts: ["A.test."] }])
    assert.deepEqual(await api.post("/weft/acme/renew", request), { Hosts: ["a.test"] });
  assert.match(await status(), /"Renewal":"running"/);
});

test("a zone needs a provider and a readable secret, which then cannot be removed", async () => {
  await api.post("/weft/secrets/set", { Name: "dns", Data: btoa("A=1\nhunter2") });
  await api.post("/weft/secrets/set", { Name: "latin", Data: btoa("# f\xFCr A\nA=1\nB=gr\xFCn") });
  const good = { Zones: ["a.test"], Provider: "rfc2136", Secret: "dns" };
  for (const [wrong, message] of [
    [{ Zones: ["https://a.test"] }, /write a.test/],
    [{ Provider: "manual" }, /automatic provider/],
    [{ Resolvers: ["udp://[::1]"] }, /expected a resolver/],
    [{ Secret: "other" }, /does not exist/],
    [{ Secret: "~acme~account" }, /expected --secret/],
    [{ Secret: "latin" }, /^the secret latin has a character that is not UTF-8 in B$/],
    [{ Remove: true }, /is no zone/],
    [{ Resolvers: ["::1, [::1]:53"] }, /^the secret dns needs the form NAME=value in line 2$/],
  ] as const)
    assert.match((await api.refusal("/weft/acme/dns", post({ ...good, ...wrong })))[1], message);
  const zone = { name: "a.test", provider: "", secret: "dns", resolvers: [], skipsCheck: false };
  await api.backend.store.update((tx) => putDNSZones(tx, [zone]));
  assert.match((await api.refusal("/secrets/dns", { method: "DELETE" }))[1], /in use by the chall/);
  await api.post("/weft/acme/dns", { Zones: ["*.a.test"], Remove: true });
  assert.deepEqual(await api.get("/weft/acme"), { Certificates: [] });
});

test("the renewal of a name with its zone's wildcard replaces that wildcard", async () => {
  await storeRecords("*.a.test");
  const zone = { name: "a.test", provider: "", secret: "dns", resolvers: [], skipsCheck: false };
  await api.backend.store.update((tx) => putDNSZones(tx, [{ ...zone, hasWildcard: true }]));
  await api.post("/weft/secrets/set", { Name: "dns", Data: btoa("A=1") });
  await api.put(routedService("shop", "shop.a.test"));
  assert.doesNotMatch(JSON.stringify(await api.get("/weft/acme")), /Problem|Renewal/);
  await api.post("/weft/acme/renew", { Hosts: ["shop.a.test"] });
  assert.partialDeepStrictEqual((await api.get("/weft/acme"))["Certificates"], [
    { Host: "*.a.test", Service: "", Renewal: "running" },
    { Host: "shop.a.test", Wildcard: "*.a.test", Renewal: "running" },
  ]);
});
