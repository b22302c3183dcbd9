/** The answer of `POST /weft/secrets/set` and `POST /weft/configs/set`. */
export interface SetPayloadAnswer {
  /** The ID of the current version. */
  readonly ID: string;
  readonly Result: "created" | "replaced" | "unchanged";
  /** The names of the services whose update has begun. */
  readonly Updated: readonly string[];
  /** The services that keep an old version, each with the reason. */
  readonly Refused: readonly { readonly Name: string; readonly Message: string }[];
}
