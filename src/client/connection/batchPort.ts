// The client's side of a connection to one member: a MessagePort or a WebSocket. Both carry whole
// batches.

export interface BatchPort {
  /** Receives batches. Anything except bytes is passed as undefined. */
  onBatch: (batch: Uint8Array | undefined) => void;
  /** Called once when the port opens. Never called if it was open from the start. */
  onOpen: () => void;
  /** Called once, for whatever reason the port closes. */
  onClose: () => void;
  /** If false, nothing was sent or received. */
  readonly wasOpen: boolean;
  /** Whether the member has closed the port because a batch was too long. */
  readonly wasTooLong: boolean;
  /** Limit of concurrent calls; 0 while the member drains. If undefined, the channel decides. */
  readonly callsMax?: number;
  /** A number that changes with every byte sent or received, if the platform can tell. */
  readonly progress: number;
  /** Takes ownership of the bytes. They are kept until the port is open. */
  post(batch: Uint8Array): void;
  close(): void;
  /** Keeps the process alive; `release` ends that. */
  hold(): void;
  release(): void;
}
