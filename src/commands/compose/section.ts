/**
 * Reads one mapping of a Compose project, and remembers which keys were read. A key that nothing has read is listed as
 * unconverted. So no key is dropped silently, not even one that a later Compose adds.
 */
import { isRecord, type Json } from "../../base/data/decode.ts";
import { type Advice, adviceFor, NEEDLESS_KEYS } from "./advice.ts";

export interface Finding extends Advice {
  /** As `services.web.cpuset`, or `services.web.volumes[/data]` for an entry of a list. */
  readonly path: string;
}

type NoteKind = Exclude<Finding["kind"], "unconverted">;

export class Section {
  readonly #values: ReadonlyMap<string, unknown>;
  readonly #path: string;
  readonly #unread: Set<string>;
  readonly #children = new Map<string, Section>();
  readonly #findings: Finding[] = [];

  constructor(values: Json, path = "") {
    this.#values = new Map(Object.entries(values));
    this.#path = path;
    this.#unread = new Set(this.#values.keys());
  }

  has(key: string): boolean {
    return !isEmpty(this.#values.get(key));
  }

  /** A value of another type stays unread. */
  read<Value>(key: string, isWanted: (value: unknown) => value is Value): Value | undefined {
    const value = this.#values.get(key);
    if (!isWanted(value)) return undefined;
    this.#unread.delete(key);
    return value;
  }

  text(key: string): string | undefined {
    return this.read(key, isScalar)?.toString();
  }

  /** Compose writes sizes as strings. */
  number(key: string): number | undefined {
    const value = this.read(key, isNumeric);
    return value === undefined ? undefined : Number(value);
  }

  flag(key: string): boolean | undefined {
    return this.read(key, (value) => typeof value === "boolean");
  }

  texts(key: string): readonly string[] | undefined {
    return this.read(key, isTexts);
  }

  /** A mapping whose keys are the user's own, such as labels. */
  mapping(key: string): Json | undefined {
    return this.read(key, isRecord);
  }

  labels(): Readonly<Record<string, string>> {
    const entries = Object.entries(this.mapping("labels") ?? {});
    return Object.fromEntries(
      entries.map(([key, value]) => [key, isScalar(value) ? `${value}` : ""]),
    );
  }

  /** The keys that are the same in a stack. */
  copy(...keys: readonly string[]): Json {
    this.skip(...keys);
    const found = keys.filter((key) => this.has(key));
    return Object.fromEntries(found.map((key) => [key, this.#values.get(key)]));
  }

  /** Empty if the key is absent. */
  section(key: string): Section {
    return this.#child(key, this.mapping(key) ?? {}, this.#pathOf(key));
  }

  list(key: string): readonly Section[] {
    const items = this.read(key, isRecords) ?? [];
    return items.map((item, index) =>
      this.#child(
        `${key}[${index}]`,
        item,
        `${this.#pathOf(key)}[${entryName(key, item) ?? index}]`,
      ),
    );
  }

  /** The entries of a mapping such as `services`. */
  named(key: string): ReadonlyMap<string, Section> {
    const parent = this.section(key);
    const names = [...parent.#values.keys()];
    return new Map(names.map((name) => [name, parent.section(name)]));
  }

  skip(...keys: readonly string[]): void {
    for (const key of keys) this.#unread.delete(key);
  }

  lose(key: string, text: string): void {
    this.#addFinding("unconverted", key, text);
  }

  note(key: string, text: string, kind: NoteKind = "note"): void {
    this.#addFinding(kind, key, text);
  }

  /** For keys that the file may lack: Compose adds defaults, and expands short forms such as `data:/data:Z`. */
  loseWhole(text: string): void {
    this.#findings.push({ kind: "unconverted", path: this.#path, text });
  }

  noteWhole(text: string, kind: NoteKind = "note"): void {
    this.#findings.push({ kind, path: this.#path, text });
  }

  /** Lists the section as a whole, instead of its keys. */
  leaveOut(text: string): void {
    this.#unread.clear();
    this.#children.clear();
    this.loseWhole(text);
  }

  /** Includes those of the sections below. Extensions (`x-`) mean nothing to Compose either. */
  findings(): readonly Finding[] {
    const unread = [...this.#unread].filter(
      (key) => this.has(key) && !key.startsWith("x-") && !NEEDLESS_KEYS.includes(key),
    );
    return [
      ...this.#findings,
      ...unread.map((key) => ({ ...adviceFor(key), path: this.#pathOf(key) })),
      ...[...this.#children.values()].flatMap((child) => child.findings()),
    ];
  }

  #addFinding(kind: Finding["kind"], key: string, text: string): void {
    this.skip(key);
    this.#findings.push({ kind, path: this.#pathOf(key), text });
  }

  #child(key: string, values: Json, path: string): Section {
    const child = this.#children.get(key) ?? new Section(values, path);
    this.#children.set(key, child);
    return child;
  }

  #pathOf(key: string): string {
    return this.#path === "" ? key : `${this.#path}.${key}`;
  }
}

/** Compose merges files and expands ranges of ports, so its positions are not those of the file. */
function entryName(list: string, entry: Json): string | undefined {
  const keys =
    list === "ports" ? ["published", "target"] : list === "volumes" ? ["target"] : ["source"];
  return (
    keys
      .map((key) => entry[key])
      .filter(isScalar)
      .join(":") || undefined
  );
}

/** Removes undefined values, and empty lists and mappings. */
export function compact(values: Json): Json {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => !isEmpty(value)));
}

function isEmpty(value: unknown): boolean {
  return typeof value === "object" ? Object.keys(value ?? {}).length === 0 : value === undefined;
}

function isScalar(value: unknown): value is string | number {
  return typeof value === "string" || typeof value === "number";
}

function isNumeric(value: unknown): value is string | number {
  return isScalar(value) && /^-?\d+$/.test(String(value));
}

function isTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((item) => typeof item === "string");
}

function isRecords(value: unknown): value is readonly Json[] {
  return Array.isArray(value) && value.every(isRecord);
}
