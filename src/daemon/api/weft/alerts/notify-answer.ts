/** The answer of `/weft/notify`. It has no URL, because those are secrets. */
export interface NotifyAnswer {
  readonly Receiver?: ReceiverAnswer & {
    /** The posted problems that have not ended. */
    readonly Open: number;
    /** The messages that the receiver has yet to accept. */
    readonly Waiting: number;
  };
  readonly Heartbeat?: ReceiverAnswer;
}

export interface ReceiverAnswer {
  readonly Host: string;
  /** The error of the last request, if that has failed. */
  readonly Failure?: string;
}
