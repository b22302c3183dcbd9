/**
 * Remembers that the kernel's state was equal to the one that a view demands. A daemon that starts beside thousands of
 * services then compares a digest instead of a million values, and decodes nothing.
 *
 * The digest covers the kernel's answers as they are, the view, the host's facts and the program. After any difference,
 * everything is compared. The elements of sets have a digest of their own, which holds until nftables' next transaction.
 * So they need not even be read.
 */
import { createHash, type Hash } from "node:crypto";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { type FileFormat, formatFields, readFormatted } from "../../../base/disk/file-format.ts";
import { DumpedElements } from "../../../kernel/nft/element-dump.ts";
import type { Ruleset } from "../../../kernel/nft/ruleset.ts";
import { DumpedRoutes } from "../../../kernel/routes/dumped-routes.ts";
import { TABLE } from "../../../shared/mesh/kernel-names.ts";
import type { MeshView } from "../desired/mesh-view.ts";
import type { HostFacts } from "../host/facts.ts";
import type { ViewOnHost } from "../plan/narrow-views.ts";
import type { KernelReading } from "./read-back.ts";

const FORMAT: FileFormat = { current: 1, since: "0.2.0", migrations: [] };
/** Services in one text, so that no text is large. */
const SERVICES_AT_ONCE = 100;

export interface ComparedStatesInit {
  /** A file that is lost at a reboot. */
  readonly path: string;
  /** Identifies the program, because another one may demand another state. */
  readonly program: string;
}

interface Compared {
  readonly digest: string;
  /** The digest of the elements in the kernel's form. */
  readonly elements: string;
  /** The program, and the generation of nftables in which it has read these elements. */
  readonly readAt: string | undefined;
}

export class ComparedStates {
  readonly #init: ComparedStatesInit;
  /** The file's content. Undefined without a file. */
  #known: Compared | undefined;

  constructor(init: ComparedStatesInit) {
    this.#init = init;
    this.#known = this.#read();
  }

  /** Whether a reading in this generation can be compared without its elements. */
  knowsElements(generation: number | undefined): boolean {
    return generation !== undefined && this.#known?.readAt === this.#markOf(generation);
  }

  /** Whether an earlier comparison of the same states found no difference. An earlier process may have made it. */
  areKnownEqual(reading: KernelReading, on: ViewOnHost): boolean {
    if (this.#known === undefined || !isLarge(reading)) return false;
    const found = this.#digestsOf(reading, on);
    if (found.digest !== this.#known.digest) return false;
    // A transaction has changed something else.
    if (found.readAt !== this.#known.readAt) this.#keep(found);
    return true;
  }

  /** A comparison has found no difference. Small states are compared in less time than this takes. */
  note(reading: KernelReading, on: ViewOnHost): void {
    if (isLarge(reading)) this.#keep(this.#digestsOf(reading, on));
  }

  #keep(compared: Compared): void {
    this.#known = compared;
    const { path } = this.#init;
    try {
      mkdirSync(dirname(path), { recursive: true });
      writeFileSync(path, `${JSON.stringify({ ...formatFields(FORMAT), ...compared })}\n`);
    } catch {
      // Without the file, the next process compares everything.
    }
  }

  /** An unreadable file counts as absent. */
  #read(): Compared | undefined {
    const { path } = this.#init;
    try {
      const { digest, elements, readAt } = readFormatted(path, readFileSync(path, "utf8"), FORMAT);
      if (typeof digest !== "string" || typeof elements !== "string") return undefined;
      return { digest, elements, readAt: typeof readAt === "string" ? readAt : undefined };
    } catch {
      return undefined;
    }
  }

  #markOf(generation: number): string {
    return `${this.#init.program} ${generation}`;
  }

  #digestsOf({ listing, state, generation }: KernelReading, { view, facts }: ViewOnHost): Compared {
    const known = this.knowsElements(generation) ? this.#known?.elements : undefined;
    const elements = known ?? digestOfElements(state.ruleset);
    const hash = createHash("sha256").update(this.#init.program).update(elements);
    addRuleset(hash, state.ruleset);
    for (const routes of listing.routes) {
      if (routes instanceof DumpedRoutes) for (const part of routes.parts) hash.update(part);
      else hash.update(textOf(routes));
    }
    const { routes: _routes, ...network } = state.network;
    hash.update(textOf(network)).update(textOf(factsFor(view, facts)));
    addView(hash, view);
    const readAt = generation === undefined ? undefined : this.#markOf(generation);
    return { digest: hash.digest("base64"), elements, readAt };
  }
}

/** Whether the main table has so many elements that the kernel's answers were kept as they are. */
function isLarge({ state }: KernelReading): boolean {
  const sets = state.ruleset.get(TABLE)?.sets.values() ?? [];
  return [...sets].some(({ elements }) => elements instanceof DumpedElements);
}

/** Covers the elements that are in the kernel's form. */
function digestOfElements(ruleset: Ruleset): string {
  const hash = createHash("sha256");
  for (const [set, { elements }] of ruleset.get(TABLE)?.sets ?? []) {
    if (!(elements instanceof DumpedElements)) continue;
    hash.update(textOf(set));
    for (const body of elements.bodies()) hash.update(body);
  }
  return hash.digest("base64");
}

/** Adds all the rest. */
function addRuleset(hash: Hash, ruleset: Ruleset): void {
  for (const [name, { chains, sets }] of ruleset) {
    hash.update(textOf([name, chains]));
    for (const [set, { kind, elements }] of sets)
      hash.update(textOf([set, kind, elements instanceof DumpedElements ? [] : elements]));
  }
}

/** Other links of the host do not matter. */
function factsFor({ localLinks }: MeshView, facts: HostFacts): unknown {
  return { ...facts, links: localLinks.map(({ link }) => facts.links.has(link)) };
}

function addView(hash: Hash, { services, revision: _revision, reservedPorts, ...rest }: MeshView) {
  hash.update(textOf({ ...rest, reservedPorts: [...reservedPorts].sort() }));
  for (let at = 0; at < services.length; at += SERVICES_AT_ONCE)
    hash.update(JSON.stringify(services.slice(at, at + SERVICES_AT_ONCE)));
}

function textOf(value: unknown): string {
  return JSON.stringify(value, (_key, one: unknown) =>
    one instanceof Map || one instanceof Set ? [...one] : one,
  );
}
