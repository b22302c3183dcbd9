/** Converts parts of projects, written as Compose prints them. */
import { type Json, recordOf } from "../../../base/data/decode.ts";
import { type ConversionInit, convertProject } from "../convert.ts";

export const NEWEST: ConversionInit = { cliVersion: 29 };

/** Each service gets an image and the default network. `more`: the project's other keys. */
export function converted(
  services: Readonly<Record<string, Json>>,
  more: Json = {},
  init = NEWEST,
) {
  const complete = Object.entries(services).map(([key, service]) => {
    const networks = "network_mode" in service ? {} : { networks: { default: null } };
    return [key, { image: "nginx", ...networks, ...service }] as const;
  });
  const project = {
    name: "shop",
    networks: { default: { name: "shop_default", ipam: {} } },
    services: Object.fromEntries(complete),
    ...more,
  };
  const { stack, files, findings } = convertProject(project, init);
  const pathsOf = (wanted: string) =>
    findings
      .filter(({ kind }) => kind.replace("cli ", "") === wanted)
      .map(({ path }) => path.replace(/^services\./, ""));
  return {
    files,
    findings,
    /** The value at a path of the stack, as `services/web/image`. */
    at: (path: string) => valueAt(stack, path),
    lost: pathsOf("unconverted"),
    notes: pathsOf("note"),
  };
}

export function valueAt(json: unknown, path: string): unknown {
  return path.split("/").reduce((value, key) => recordOf(value)[key], json);
}
