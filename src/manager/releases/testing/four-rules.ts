/**
 * A judge that knows the guide's four rules of releases, and nothing of their code. It gets what users have asked for,
 * and compares that with the services that the stack then has.
 */
import assert from "node:assert/strict";

/** A service's image and its argument, as "db:2 typo". */
export type Version = string;
/** By the service's key. */
export type Versions = ReadonlyMap<string, Version>;

/** The service with stored files. */
export const STORE = "db";

export interface Outcome {
  readonly number: number;
  readonly result: string;
  readonly versions: Versions;
}

export class FourRules {
  /** The versions whose programs crash. */
  readonly #isBroken: (version: Version) => boolean;
  #present: Versions = new Map();
  readonly #worked = new Map<string, Version>();
  /** The image that has last run on the stored files. */
  #onFiles: string | undefined;
  #mayOpenOlder = false;
  /** By release: its versions, and the services that the stack had. */
  readonly #releases = new Map<number, { versions: Versions; had: Set<string>; result: string }>();
  /** The cases that the histories have reached. */
  readonly seen: Set<string>;

  constructor(isBroken: (version: Version) => boolean, seen: Set<string>) {
    this.#isBroken = isBroken;
    this.seen = seen;
  }

  /** Rule 3, at each start of the store. */
  opens(image: string): void {
    const isOlder = this.#onFiles !== undefined && numberOf(image) < numberOf(this.#onFiles);
    assert.ok(!isOlder || this.#mayOpenOlder, `${image} has opened the files of ${this.#onFiles}`);
    this.#onFiles = image;
  }

  /** Rule 1: a result is final. */
  checkResults(results: ReadonlyMap<number, string>): void {
    for (const [number, { result }] of this.#releases)
      assert.equal(results.get(number) ?? result, result, `the result of release ${number}`);
  }

  /** After a step that is no release. `changes` are those of Docker's commands. */
  unreleased(
    versions: Versions,
    changes: ReadonlyMap<string, Version | undefined> = new Map(),
  ): void {
    assert.deepEqual(versions, merged(this.#present, changes));
    this.#take(versions);
  }

  deployed(file: Versions, pruned: readonly string[], outcome: Outcome): void {
    const wanted = merged(
      this.#present,
      new Map([...file, ...pruned.map((key) => [key, undefined] as const)]),
    );
    this.#judge(wanted, outcome, "good");
    this.#record(file, outcome);
  }

  /** Call it before a rollback with `--force`, and again without that. */
  force(isForced: boolean): void {
    this.#mayOpenOlder = isForced;
  }

  /** Rules 2 and 4. `removed`: the services that the plan has listed for removal. */
  rolledBack(number: number, removed: readonly string[], outcome: Outcome): void {
    const target = this.#releases.get(number) ?? assert.fail(`no release ${number}`);
    const wanted = new Map([...this.#present, ...target.versions]);
    for (const key of removed) {
      assert.ok(!target.had.has(key), `${key} is removed, and has run in release ${number}`);
      wanted.delete(key);
      this.seen.add("a rollback removes a service");
    }
    const isOther = wanted.has(STORE) && imageOf(wanted.get(STORE)) !== this.#onFiles;
    const isOlder = isOther && target.versions.has(STORE) && !this.#mayOpenOlder;
    if (isOlder) this.#keepStore(wanted, outcome);
    if (this.#mayOpenOlder && imageOf(wanted.get(STORE)) !== imageOf(this.#present.get(STORE)))
      this.seen.add("a forced rollback returns an image");
    // A store that is newer than the target stays too.
    const isSurplus = wanted.has(STORE) && !target.had.has(STORE) && outcome.result === "failed";
    this.#judge(wanted, outcome, isOlder || isSurplus ? "failed" : "good");
    if (isOlder) this.seen.add("a store stays in a rollback");
    const kept = [...target.versions.keys()].flatMap((key) =>
      wanted.has(key) ? [[key, wanted.get(key) as Version] as const] : [],
    );
    this.#record(new Map(kept), outcome);
  }

  /** Rules 1 and 2: only written services count, and each of them gets the last version that worked. */
  #judge(wanted: Versions, outcome: Outcome, soundResult: string): void {
    const keys = new Set([...this.#present.keys(), ...wanted.keys()]);
    const written = [...keys].filter((key) => wanted.get(key) !== this.#present.get(key));
    const failing = written.filter((key) => this.#isBroken(wanted.get(key) ?? ""));
    assert.equal(outcome.result, failing.length === 0 ? soundResult : "failed");
    if (failing.length === 0 && [...wanted.values()].some(this.#isBroken))
      this.seen.add("a release is good beside a broken service");
    const hasWayBack = (key: string) =>
      this.#worked.has(key) || (this.#present.size > 0 && !this.#present.has(key));
    if (!failing.some(hasWayBack)) return assert.deepEqual(outcome.versions, wanted);
    const earlierOf = (key: string) =>
      this.#present.has(key)
        ? (this.#worked.get(key) ?? wanted.get(key) ?? this.#present.get(key))
        : undefined;
    const undone = merged(wanted, new Map(written.map((key) => [key, earlierOf(key)])));
    this.seen.add(
      written.some((key) => !this.#present.has(key)) ? "an undo removes a service" : "an undo",
    );
    if (written.includes(STORE)) {
      const hasNewImage = imageOf(undone.get(STORE)) !== this.#onFiles;
      if (hasNewImage) this.#keepStore(undone, outcome);
      this.seen.add(hasNewImage ? "a store stays in an undo" : "a store goes back");
    }
    assert.deepEqual(outcome.versions, undone);
  }

  /** Rule 3 fixes only the image of a store that does not go back. */
  #keepStore(expected: Map<string, Version>, { versions }: Outcome): void {
    const version = versions.get(STORE);
    if (version === undefined) expected.delete(STORE);
    else expected.set(STORE, version);
    const isIdle = version === undefined || version === this.#present.get(STORE);
    assert.ok(isIdle || imageOf(version) === this.#onFiles, `the store has ${version}`);
  }

  #record(versions: Versions, { number, result, versions: all }: Outcome): void {
    this.#releases.set(number, { versions, had: new Set(all.keys()), result });
    this.#take(all);
  }

  #take(versions: Versions): void {
    // A service that is created again is another one.
    for (const key of this.#present.keys().filter((each) => !versions.has(each))) {
      this.#worked.delete(key);
      for (const { had } of this.#releases.values()) had.delete(key);
    }
    this.#present = versions;
    for (const [key, version] of versions)
      if (!this.#isBroken(version)) this.#worked.set(key, version);
  }
}

export function imageOf(version: Version | undefined): string | undefined {
  return version?.split(" ")[0];
}

function numberOf(image: string): number {
  return Number(image.split(":")[1]);
}

function merged(
  versions: Versions,
  changes: ReadonlyMap<string, Version | undefined>,
): Map<string, Version> {
  const all = [...new Map([...versions, ...changes])];
  return new Map(all.filter((entry): entry is [string, Version] => entry[1] !== undefined));
}
