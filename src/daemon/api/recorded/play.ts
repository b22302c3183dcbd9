/** Sends the cases to a socket: to an Engine for the record, to Weft in the test. */

import { defined } from "../../../base/data/defined.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { CASES, type Case, SETUP } from "./cases.ts";

export interface Refusal {
  readonly request: string;
  readonly status: number;
  /** The error's text, with `<id>` for IDs. */
  readonly message: string;
}

/** Sends all cases to a new swarm with one node. */
export async function playCases(host: string): Promise<readonly Refusal[]> {
  for (const each of SETUP) {
    const { status, message } = await play(host, each);
    if (status !== 201) throw new Error(`the setup was refused: ${message}`);
  }
  const refusals: Refusal[] = [];
  for (const each of CASES) refusals.push(await play(host, each));
  return refusals;
}

async function play(host: string, { method, path, body }: Case): Promise<Refusal> {
  const text = typeof body === "string" ? body : JSON.stringify(body);
  const answer = await ask(host, await resolve(host, path), {
    method,
    headers: body === undefined ? {} : { "Content-Type": "application/json" },
    ...defined({ body: text }),
  });
  const said = answer.json as { readonly message?: string } | undefined;
  return {
    request: `${method} ${path}${text === undefined ? "" : ` ${text}`}`,
    status: answer.status,
    message: (said?.message ?? answer.text).replaceAll(/\b[a-z0-9]{25}\b/g, "<id>"),
  };
}

async function resolve(host: string, path: string): Promise<string> {
  if (!path.includes("{")) return path;
  const at = async (url: string) => (await ask(host, url)).json as Resource;
  const [member] = (await at("/nodes")) as unknown as readonly Resource[];
  const web = await at("/services/web");
  const swarm = await at("/swarm");
  return path
    .replace("{web}", String(web.Version.Index))
    .replace("{node}", String(member?.Version.Index))
    .replace("{swarm}", String(swarm.Version.Index))
    .replace("{nodeID}", member?.ID ?? "");
}

interface Resource {
  readonly ID: string;
  readonly Version: { readonly Index: number };
}
