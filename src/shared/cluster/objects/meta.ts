/** Fields that every object has. */

/** `index` is the store's revision of the object's last write. */
export interface Version {
  readonly index: number;
}

/** The store sets `version` and `updatedAt` at each write, and `createdAt` at the first. */
export interface ObjectMeta {
  readonly version: Version;
  /**
   * The version of the last change of the spec. A client that has read this version or a later one may write the spec,
   * even if other fields, such as a node's status, have changed since. Absent in kinds without separate spec versions.
   */
  readonly specWrittenIn?: Version;
  readonly createdAt: string;
  readonly updatedAt: string;
}

export type Labels = Readonly<Record<string, string>>;
