/**
 * Attaches the programs of http1.c to all links of a task. They stay attached when the daemon ends, and the next daemon
 * reads their records.
 */

import { gunzipSync } from "node:zlib";
import { type LoadedObject, loadObject } from "../../../kernel/bpf/bpf-object.ts";
import { clsactHook } from "../../../kernel/bpf/clsact-hook.ts";
import { openPrograms, type Programs, programs } from "../../../kernel/bpf/programs.ts";
import { tcxHook } from "../../../kernel/bpf/tcx-hook.ts";
import { linkIndex } from "../../../kernel/routes/links.ts";
import { thisHost } from "../../../kernel/routes/this-host.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import { attachAlone } from "../offload/attached-programs.ts";
import type { Repair } from "../plan/drifts.ts";
import { OBJECT } from "./gen/http1.ts";

let loading: Promise<LoadedObject> | undefined;
let firstAtEgress: Programs | undefined;

/**
 * Makes the kernel count the HTTP/1 requests on each TCP connection that this network namespace accepts from now on.
 * Throws if the kernel does not support it.
 */
export async function followRequests(namespace: string): Promise<Repair> {
  const object = await loaded();
  const pair = [
    [programs("egress"), "weft_http_out"],
    [programs("ingress"), "weft_http_in"],
  ] as const;
  return attachAtEachLink(namespace, (link) => {
    // The two programs share their maps, so both must come from one daemon.
    if (pair.every(([kernel, name]) => has(kernel, name, link))) return "kept";
    for (const [kernel, name] of pair) attachAlone(kernel, object.program(name), link);
    return "attached";
  });
}

/**
 * Turns "Connection: keep-alive" into "Connection: close" in the next response of each HTTP/1 connection. The client then
 * sends its next request on another connection. Throws if the kernel does not support it.
 */
export async function closeAfterAnswers(namespace: string): Promise<Repair> {
  const object = await loaded();
  firstAtEgress ??= openPrograms(
    "egress",
    tcxHook("egress", "first") ?? clsactHook("egress", "first"),
  );
  const [kernel, name] = [firstAtEgress, "weft_http_drain"];
  return attachAtEachLink(namespace, (link) => {
    if (has(kernel, name, link)) return "kept";
    kernel.attach(object.program(name), link);
    return "attached";
  });
}

function loaded(): Promise<LoadedObject> {
  loading ??= loadObject(gunzipSync(Buffer.from(OBJECT, "base64")));
  return loading;
}

function has(kernel: Programs, name: string, link: number): boolean {
  return kernel.at(link).some((program) => program.name === name);
}

/** The repair leaves out the links that the container's programs add later. */
function attachAtEachLink(
  namespace: string,
  attach: (link: number) => "kept" | "attached",
): Repair {
  const links = inNetworkNamespace(namespace, () => {
    // The programs expect Ethernet headers.
    const found = thisHost.links().filter(({ isEthernet }) => isEthernet);
    for (const { index } of found) attach(index);
    return found.map(({ index, name }) => ({ index, name }));
  });
  return async () =>
    inNetworkNamespace(namespace, () =>
      links
        .filter(({ index, name }) => linkIndex(name) === index && attach(index) === "attached")
        .map(({ name }) => ({ text: `link ${name} lacked its programs for requests` })),
    );
}
