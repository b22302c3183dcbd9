/** How a store's driver writes its values: as they are, or encrypted. */
export interface ValueCodec {
  /** `name` is the value's key in the store, as "secret/abc". */
  readonly seal: (text: string, name: string) => string;
  readonly open: (text: string, name: string) => string;
  /** Whether `seal` would write the value in the same way. */
  readonly isCurrent: (text: string) => boolean;
}

export const PLAIN_VALUES: ValueCodec = {
  seal: (text) => text,
  open: (text) => text,
  isCurrent: () => true,
};
