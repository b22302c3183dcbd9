import assert from "node:assert/strict";
import { it } from "node:test";
import { descriptionOf } from "./engine-description.ts";

it("names built-in plugins, and enabled ones that were installed as images", () => {
  const managed = (Name: string, type: string, Enabled = true) => ({
    Name,
    Enabled,
    Config: { Interface: { Types: [type] } },
  });
  const { engine } = descriptionOf({ Plugins: { Log: ["json-file"], Volume: ["local"] } }, [
    managed("loki:latest", "docker.logdriver/1.0"),
    managed("nfs:latest", "docker.volumedriver/1.0"),
    managed("off:latest", "docker.logdriver/1.0", false),
    managed("other:latest", "docker.metricscollector/1.0"),
  ]);
  assert.deepEqual(
    engine.plugins.map(({ type, name }) => `${type} ${name}`),
    [
      ...["Volume local", "Log json-file", "Log loki:latest", "Volume nfs:latest"],
      "metricscollector other:latest",
    ],
  );
});
