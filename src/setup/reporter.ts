// The interface through which setup reports to the operator. `cli` prints the messages.

export interface Reporter {
  info(message: string): void;
  warn(message: string): void;
  /** A step of a long transfer has reached this number of bytes. */
  transferred(step: string, bytes: number): void;
}
