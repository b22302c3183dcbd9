/** `/events`: the Engine's events and the cluster's in one stream. */
import { Transform, type TransformCallback } from "node:stream";
import { pipeline } from "node:stream/promises";
import { isName } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { WEFT_DRIVER } from "../engine/engine-networks.ts";
import { withLocalNetworks } from "../networks/containers.ts";
import { PlaceholderMapping } from "../networks/placeholder-mapping.ts";
import type { Answer, ApiCall } from "../request/call.ts";
import { Filters, readFilters } from "../request/filters.ts";
import type { ClusterEvent } from "./cluster-events.ts";
import { framed, streamTypeOf } from "./stream-type.ts";

/** The connection of a client that is further behind is closed. */
const MAX_BACKLOG_BYTES = 1024 * 1024;

/**
 * The Engine sends its past events at once. The cluster's past events are inserted by time, until the Engine's last
 * one.
 */
const ENGINES_PAST_MS = 100;

const FOLLOW_STORE_MS = 250;

/** The fields that are read of the Engine's events. */
interface LocalEvent {
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
}

/** Filters that match only the Engine's events. */
const ENGINE_FILTERS = ["container", "image", "daemon", "plugin", "volume"];

export async function streamEvents(call: ApiCall): Promise<Answer> {
  const { engine, events, clock } = call.context;
  const placeholders = await PlaceholderMapping.read(call);
  // The Engine reports what is wrong with the filters.
  const local = await engine.open(withLocalNetworks(call), call.signal);
  if (local.statusCode !== 200) {
    call.response.writeHead(local.statusCode ?? 502, local.rawHeaders);
    await pipeline(local, call.response);
    return undefined;
  }
  const type = streamTypeOf(call.request.headers.accept);
  call.response.writeHead(200, { "Content-Type": type });
  call.response.flushHeaders();
  const matches = matcherOf(call);
  const isOfThePast = Boolean(call.query.get("since") || call.query.get("until"));
  const past = isOfThePast ? events.remembered().filter(matches) : [];
  const pastUntil = (timeNano = Number.POSITIVE_INFINITY) => {
    const later = past.findIndex((event) => event.timeNano > timeNano);
    return past
      .splice(0, later < 0 ? past.length : later)
      .map(lineOf)
      .join("");
  };
  const rewrite = rewriterOf(call, placeholders);
  const lines = new WholeLines(
    (line) => framed(type, pastUntil(timeOf(line)) + rewrite(line)),
    () => framed(type, pastUntil()),
  );
  const tell = (event?: ClusterEvent) => {
    const output = pastUntil() + (event && matches(event) ? lineOf(event) : "");
    if (output === "") return;
    if (lines.readableLength > MAX_BACKLOG_BYTES) lines.destroy();
    else lines.push(framed(type, output), "latin1");
  };
  const timer = clock.timer("past events", ENGINES_PAST_MS, () => tell());
  const unsubscribe = events.subscribe(tell);
  // A promotion or a restart of the manager's part brings another store, and no other request may come to notice that.
  const following = setInterval(() => events.follow(), FOLLOW_STORE_MS).unref();
  try {
    await pipeline(local, lines, call.response);
  } finally {
    timer.cancel();
    clearInterval(following);
    unsubscribe();
  }
  return undefined;
}

/** Passes whole lines, so that other events can be inserted between them. */
class WholeLines extends Transform {
  readonly #rewrite: (line: string) => string;
  readonly #atEnd: () => string;
  #partial = "";

  /**
   * `rewrite` gets each line with its line break and returns the replacement, or "" to drop it. `atEnd` returns the
   * last text.
   */
  constructor(rewrite: (line: string) => string, atEnd: () => string) {
    super();
    this.#rewrite = rewrite;
    this.#atEnd = atEnd;
  }

  override _transform(chunk: Buffer, _encoding: string, callback: TransformCallback): void {
    // A chunk may end within a character. latin1 keeps its bytes unchanged.
    const text = this.#partial + chunk.toString("latin1");
    const end = text.lastIndexOf("\n") + 1;
    this.#partial = text.slice(end);
    const output = text.slice(0, end).replaceAll(/.*\n/gy, this.#rewrite);
    callback(null, Buffer.from(output, "latin1"));
  }

  override _flush(callback: TransformCallback): void {
    callback(null, Buffer.from(this.#atEnd() + this.#partial, "latin1"));
  }
}

/** The text is latin1, like all text in this stream. */
function lineOf(event: ClusterEvent): string {
  return Buffer.from(`${JSON.stringify(event)}\n`).toString("latin1");
}

/** Nanoseconds since the epoch. A line without a time sorts after all past events. */
function timeOf(line: string): number {
  return Number(/"timeNano":(\d+)/.exec(line)?.[1] ?? Number.POSITIVE_INFINITY);
}

/** This text occurs only in the Engine's own field: quotes within names are escaped. */
const OF_NETWORK = /"Type":"network"/;

/** Replaces the Engine's events of placeholder networks by events of the cluster's networks. */
function rewriterOf(
  { context, query }: ApiCall,
  placeholders: PlaceholderMapping,
): (line: string) => string {
  const filters = new Filters(readFilters(query));
  return (line) => {
    if (!OF_NETWORK.test(line)) return line;
    const event = JSON.parse(Buffer.from(line, "latin1").toString("utf8")) as LocalEvent;
    const { ID, Attributes } = event.Actor;
    const { name = "", type } = Attributes;
    const isPlaceholder = type === WEFT_DRIVER;
    const id = isPlaceholder ? placeholders.idOf(ID, name, context.backend.networks()) : undefined;
    // Filters by ID were sent to the Engine as names, which match prefixes. The exact match happens here.
    if (!filters.prefix("network", [id ?? ID, name])) return "";
    if (!isPlaceholder) return line;
    // The text is edited, because JavaScript's numbers cannot hold the time in nanoseconds.
    const output = id === undefined ? line : line.replaceAll(`"${ID}"`, `"${id}"`);
    return output.replace(`"type":"${WEFT_DRIVER}"`, '"type":"overlay"');
  };
}

function matcherOf({ query, context }: ApiCall): (event: ClusterEvent) => boolean {
  const filters = new Filters(readFilters(query));
  const since = Number(query.get("since") ?? 0);
  const until = Number(query.get("until") || Number.POSITIVE_INFINITY);
  return (event) => {
    const at = event.timeNano / 1e9;
    if (at < since || at > until) return false;
    if (ENGINE_FILTERS.some((name) => filters.get(name).length > 0)) return false;
    return (
      filters.some("type", (type) => type === event.Type) &&
      filters.some("scope", (scope) => scope === event.scope) &&
      filters.some("event", (action) => action === event.Action) &&
      filters.labels("label", event.Actor.Attributes) &&
      ["service", "node", "network", "secret", "config"].every((type) =>
        isAbout(event, type, filters, context.backend.manager()?.store.view()),
      )
    );
  };
}

/** A filter by service matches the service's events by ID, name or prefix of the ID. */
function isAbout(
  event: ClusterEvent,
  type: string,
  filters: Filters,
  snapshot: Snapshot | undefined,
): boolean {
  if (filters.get(type).length === 0) return true;
  const { ID, Attributes } = event.Actor;
  const matches = (value: string) =>
    Attributes["name"]?.startsWith(value) === true ||
    (ID.startsWith(value) && !isName(snapshot, value));
  return event.Type === type && filters.some(type, matches);
}
