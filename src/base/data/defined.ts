/** The same type, in which properties that may be undefined may also be absent. */
export type Defined<T> = {
  [Key in keyof T as undefined extends T[Key] ? never : Key]: T[Key];
} & {
  [Key in keyof T as undefined extends T[Key] ? Key : never]?: Exclude<T[Key], undefined>;
};

/**
 * Removes the undefined properties. When objects are stored, sent or compared, an undefined property differs from an
 * absent one.
 */
export function defined<T extends object>(values: T): Defined<T> {
  const entries = Object.entries(values).filter(([, value]) => value !== undefined);
  return Object.fromEntries(entries) as Defined<T>;
}

/** The same type, in which each property may be absent. A flag is true or absent. */
export type Present<T> = {
  [Key in keyof T]?: T[Key] extends boolean | undefined ? true : Exclude<T[Key], undefined>;
};

/** Removes properties that are undefined, false, or an empty text or list. */
export function present<T extends object>(values: T): Present<T> {
  const found: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(values)) {
    const isEmpty = value === undefined || value === false || value === "";
    if (!isEmpty && !(Array.isArray(value) && value.length === 0)) found[name] = value;
  }
  return found as Present<T>;
}
