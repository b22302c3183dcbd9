import assert from "node:assert/strict";
import { it } from "node:test";
import { recordOf } from "../../base/data/decode.ts";
import { withUsedSecrets } from "./route-secrets.ts";

it("a secret that a route names is kept, and one of a build is not", () => {
  const labels = {
    "weft.http.auth": "users",
    "weft.http.api.tls": "shop_cert",
    "weft.http.tls": "off",
  };
  const web = {
    build: { secrets: [{ source: "npm" }] },
    secrets: [{ source: "db" }],
    deploy: { labels },
  };
  const declared = { npm: {}, db: {}, users: {}, cert: {}, off: {} };
  const { secrets } = withUsedSecrets({ services: { web } }, declared, "shop");
  assert.deepEqual(Object.keys(recordOf(secrets)), ["db", "users", "cert"]);
});
