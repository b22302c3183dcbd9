/** The objects of the store that have changed since the mesh was made. */
export type MeshChange =
  | "all"
  | {
      readonly nodeIDs: ReadonlySet<string>;
      readonly serviceIDs: ReadonlySet<string>;
      /** Overlay networks. */
      readonly networkIDs: ReadonlySet<string>;
    };
