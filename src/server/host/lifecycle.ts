// How a member that is starting or running ends its thread.

export interface Lifecycle {
  readonly isEnding: boolean;
  /** Registers what must be closed before the thread exits. */
  onClose(close: () => unknown): void;
  /** Ends the thread after an error. A restart cannot fix a permanent one. */
  fail(error: unknown, options: { readonly permanent: boolean }): void;
  /**
   * Ends the thread after an unexpected error, since the member's state can no longer be trusted.
   */
  readonly crash: (error: unknown) => void;
  readonly onRemoved: () => void;
}
