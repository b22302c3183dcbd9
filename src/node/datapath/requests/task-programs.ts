/**
 * Attaches the programs of http1.c to all links of a task. They stay attached when the daemon ends, and the next daemon
 * reads their records.
 */

import { gunzipSync } from "node:zlib";
import { type LoadedObject, loadObject } from "../../../kernel/bpf/bpf-object.ts";
import { clsactHook } from "../../../kernel/bpf/clsact-hook.ts";
import { openPrograms, type Programs, programs } from "../../../kernel/bpf/programs.ts";
import { tcxHook } from "../../../kernel/bpf/tcx-hook.ts";
import { thisHost } from "../../../kernel/routes/this-host.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";
import { attachAlone } from "../offload/attached-programs.ts";
import { OBJECT } from "./gen/http1.ts";

let loading: Promise<LoadedObject> | undefined;
let firstAtEgress: Programs | undefined;

/**
 * Makes the kernel count the HTTP/1 requests on each TCP connection that this network namespace accepts from now on.
 * Replaces the program of version 0.2.0. Throws if the kernel does not support it.
 */
export async function followRequests(namespace: string): Promise<void> {
  const object = await loaded();
  const pair = [
    [programs("egress"), "weft_http_out"],
    [programs("ingress"), "weft_http_in"],
  ] as const;
  atEachLink(namespace, (link) => {
    // The two programs share their maps, so both must come from one daemon.
    if (pair.every(([kernel, name]) => has(kernel, name, link))) return;
    for (const [kernel, name] of pair) attachAlone(kernel, object.program(name), link);
  });
}

/**
 * Turns "Connection: keep-alive" into "Connection: close" in the next response of each HTTP/1 connection. The client then
 * sends its next request on another connection. Throws if the kernel does not support it.
 */
export async function closeAfterAnswers(namespace: string): Promise<void> {
  const object = await loaded();
  firstAtEgress ??= openPrograms(
    "egress",
    tcxHook("egress", "first") ?? clsactHook("egress", "first"),
  );
  const [kernel, name] = [firstAtEgress, "weft_http_drain"];
  atEachLink(namespace, (link) => {
    if (!has(kernel, name, link)) kernel.attach(object.program(name), link);
  });
}

function loaded(): Promise<LoadedObject> {
  loading ??= loadObject(gunzipSync(Buffer.from(OBJECT, "base64")));
  return loading;
}

function has(kernel: Programs, name: string, link: number): boolean {
  return kernel.at(link).some((program) => program.name === name);
}

function atEachLink(namespace: string, work: (link: number) => void): void {
  inNetworkNamespace(namespace, () => {
    // The programs expect Ethernet headers.
    for (const { index, isEthernet } of thisHost.links()) if (isEthernet) work(index);
  });
}
