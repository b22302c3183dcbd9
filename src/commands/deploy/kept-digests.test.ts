import assert from "node:assert/strict";
import { it } from "node:test";
import { withKeptDigests } from "./kept-digests.ts";
import { imageIn } from "./written-services.ts";

const KEPT = [
  { Service: "shop_db", Image: "postgres:17@sha256:old", Platforms: [{ OS: "linux" }] },
];

/** `written` is the image in the file, and `Image` the one that Docker's CLI has looked up. */
const service = (Image: string, written = Image.split("@")[0], Name = "shop_db") => ({
  Name,
  Labels: { "com.docker.stack.image": written },
  TaskTemplate: { ContainerSpec: { Image }, Placement: { Constraints: ["a==b"], Platforms: [] } },
});

it("a service with stored files keeps its digest and platforms, and the plan names the newer image", () => {
  const { services, lines } = withKeptDigests([service("postgres:17@sha256:new")], KEPT, []);
  assert.deepEqual(services[0]?.["TaskTemplate"], {
    ContainerSpec: { Image: "postgres:17@sha256:old" },
    Placement: { Constraints: ["a==b"], Platforms: [{ OS: "linux" }] },
  });
  assert.match(
    lines.join(),
    /^shop_db keeps its image.*postgres:17 has a newer one, which --pull takes/,
  );
});

for (const [what, spec, pulled] of [
  ["the same digest", service("postgres:17@sha256:old"), []],
  ["another tag", service("postgres:18@sha256:new"), []],
  ["a digest in the file", service("postgres:17@sha256:new", "postgres:17@sha256:new"), []],
  ["pull_policy: always", service("postgres:17@sha256:new"), ["shop_db"]],
  ["a service without stored files", service("postgres:17@sha256:new", undefined, "shop_dump"), []],
] as const) {
  it(`a deploy takes the image for ${what}`, () => {
    const { services, lines } = withKeptDigests([spec], KEPT, pulled);
    assert.deepEqual([services.map(imageIn), lines], [[imageIn(spec)], []]);
  });
}
