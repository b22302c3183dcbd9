/**
 * Makes the compiler refuse a codec or a comparison that overlooks a field. By itself it accepts an object that lacks
 * an optional one.
 */

/** The keys of all members of a union. */
type KeyOf<Union> = Union extends unknown ? keyof Union : never;
type At<Union, Key> = Union extends unknown ? Union[Key & keyof Union] : never;

/** The names of the fields, and the words of unions, that `T` has at any depth and `Made` has not. */
export type Dropped<T, Made> = T extends string
  ? Exclude<T, Made>
  : T extends number | boolean | undefined | Uint8Array
    ? never
    : T extends readonly (infer Item)[]
      ? Dropped<Item, At<Made, number>>
      : {
          [Key in keyof T]-?: Key extends KeyOf<Made> ? Dropped<T[Key], At<Made, Key>> : Key;
        }[keyof T];

type Unless<Names> = [Names] extends [never] ? unknown : { readonly dropped: Names };

/**
 * For a decoder: `whole<Port>()(made)` returns `made`, and compiles only if its type has every field of `Port`.
 * `Unsent` names the fields that no message has.
 */
export function whole<T, Unsent = never>(): <Made extends T>(
  made: Made & NoInfer<Unless<Exclude<Dropped<T, Made>, Unsent>>>,
) => T {
  return (made) => made;
}

/** For an encoder: compiles only if a destructuring has left no field in `rest`. */
export function noOtherField(_rest: Readonly<Record<string, never>>): void {}

/** A comparison by `===`. Each field of `T` needs an entry. */
export function sameFields<T>(
  fields: Record<keyof T, "compared" | "ignored">,
): (a: T | undefined, b: T | undefined) => boolean {
  const keys = (Object.keys(fields) as (keyof T)[]).filter((key) => fields[key] === "compared");
  return (a, b) => a === b || keys.every((key) => a?.[key] === b?.[key]);
}
