import assert from "node:assert/strict";
import { it } from "node:test";
import { body } from "../../../../manager/releases/testing/released-stack.ts";
import { testApi } from "../../testing/test-api.ts";

const api = testApi();
const PATH = "/weft/stacks/shop/images";
const digest = (digit: string) => `sha256:${digit.repeat(64)}`;

it("follows a tag that has moved, with the stored login, and fails without its registry", async () => {
  const first = `example/web:main@${digest("1")}`;
  await api.post("/weft/stacks/shop/releases", {
    Services: [body("web", first), body("worker", first)],
    Logins: { shop_web: "bG9naW4=" },
  });
  const request = { Images: ["example/web:main"], User: "ci" };
  const [, message] = await api.refusal(PATH, { method: "POST", body: JSON.stringify(request) });
  assert.match(message, /cannot find example\/web:main in its registry/);
  const lookup = "/distribution/example%2Fweb%3Amain/json";
  api.engine.answers.set(`GET ${lookup}`, [
    200,
    JSON.stringify({ Descriptor: { digest: digest("2") } }),
  ]);
  api.engine.seen.length = 0;
  assert.equal((await api.post(PATH, request))["Release"], 2);
  const services = api.backend.store.view().list("service");
  assert.deepEqual(
    services.map(({ spec }) => spec.taskTemplate.containerSpec.image),
    services.map(() => `example/web:main@${digest("2")}`),
  );
  assert.deepEqual(
    api.engine.seen
      .filter(({ url }) => url === lookup)
      .map(({ headers }) => headers["x-registry-auth"]),
    ["bG9naW4="],
  );
  assert.ok(services.some(({ registryAuth }) => registryAuth === "bG9naW4="));
});

it("still stops a deploy without .env after a release of images", async () => {
  const deploy = { Services: [body("web", "example/web:1")], Files: ["compose.yaml"] };
  await api.post("/weft/stacks/shop/releases", { ...deploy, EnvFiles: [".env"] });
  await api.post(PATH, { Images: [`example/web:2@${digest("2")}`], User: "ci" });
  const { Refusals } = await api.post("/weft/stacks/shop/plan", deploy);
  assert.match(JSON.stringify(Refusals), /last deployed with \.env,/);
});
