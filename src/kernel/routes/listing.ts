/** Runs `ip` and `bridge` with JSON output. */
import { SystemError } from "../../base/errors.ts";
import type { RunTool } from "../system/run.ts";
import { type JsonObject, numberOf, objectOf, objectsOf, stringOf } from "../system/tool-json.ts";
import { failures } from "./execute.ts";

/** All objects of a run. `input` may contain several commands. A missing link has an empty listing. */
export async function listing(
  run: RunTool,
  tool: "ip" | "bridge",
  args: readonly string[],
  input = "",
): Promise<JsonObject[]> {
  const { status, stdout, stderr } = await run(tool, args, input);
  const what = `${tool} ${args.join(" ")}`;
  const isWithoutLink =
    stderr !== "" && failures(stderr).every((line) => line.includes("Cannot find device"));
  if (status !== 0 && !isWithoutLink) throw new SystemError(`${what} failed: ${stderr.trim()}`);
  // Each listing is one line. Some print nothing instead of [] if they are empty.
  return stdout
    .split("\n")
    .filter((line) => line.trim() !== "")
    .flatMap((line) => objectsOf(JSON.parse(line), what))
    .filter(isNotEmpty);
}

/** `ip -json` prints {} for objects that a filter excludes. */
function isNotEmpty(object: JsonObject): boolean {
  return Object.keys(object).length > 0;
}

/** Empty if the object is no link. */
export function nameOf(link: JsonObject): string {
  return stringOf(link, "ifname") ?? "";
}

/** Whether the link is up. */
export function isUp(link: JsonObject): boolean {
  return hasWord(link["flags"], "UP");
}

/** Whether a list of flags or states contains the word. */
export function hasWord(list: unknown, word: string): boolean {
  return Array.isArray(list) && list.includes(word);
}

/** As "bridge" or "veth"; undefined for hardware. */
export function kindOf(link: JsonObject): string | undefined {
  return stringOf(objectOf(link, "linkinfo") ?? {}, "info_kind");
}

/** Details of the link's kind, or of a port for its bridge. */
export function detailsOf(link: JsonObject, kind: "info_data" | "info_slave_data"): JsonObject {
  return objectOf(objectOf(link, "linkinfo") ?? {}, kind) ?? {};
}

/** The properties of a VXLAN device. */
export function vxlanOf(link: JsonObject) {
  const data = detailsOf(link, "info_data");
  return {
    vni: numberOf(data, "id") ?? 0,
    port: numberOf(data, "port") ?? 0,
    local: stringOf(data, "local") ?? stringOf(data, "local6") ?? "",
    learning: data["learning"] !== false,
    mtu: numberOf(link, "mtu") ?? 0,
    // Its packets pass another network namespace, which only encrypted tunnels do.
    ...(link["link_netnsid"] === undefined ? {} : ({ encrypted: true } as const)),
  };
}
