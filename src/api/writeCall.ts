// Prevents a write from failing with a misleading error. Some errors promise that a request had no
// effect, and clients then send it again. The work that follows a command, such as reading a large
// response or waiting for a lock, can fail with those errors too.
import {
  type EtcdError,
  errAuthOldRevision,
  errElectionExpired,
  errElectionNotLeader,
  errInvalidAuthToken,
  errMutexExpired,
  errPermissionDenied,
  errTimeout,
  errUserEmpty,
  isOutcomeUnknown,
} from "../base/errors.ts";
import type { UnaryCall } from "./call.ts";
import { ForwardingCall } from "./callWrappers.ts";

/** These errors mean that a waiting call has lost its key or its permission. Its key is removed. */
const lostPlaceMessages: ReadonlySet<string> = new Set(
  [
    errMutexExpired,
    errElectionExpired,
    errPermissionDenied,
    errUserEmpty,
    errInvalidAuthToken,
    errAuthOldRevision,
  ].map(({ message }) => message),
);

export class WriteCall extends ForwardingCall {
  readonly #isWaiter: boolean;
  #mayHaveEffect = false;

  /** @param isWaiter whether the call waits for a lock or an election. */
  constructor(call: UnaryCall, isWaiter: boolean) {
    super(call);
    this.#isWaiter = isWaiter;
  }

  /** See `ClientCall.onPossibleEffect`. */
  onPossibleEffect(): void {
    this.#mayHaveEffect = true;
  }

  /** A waiter withholds nothing, since the window would stay closed for as long as it waits. */
  override withholdWindow(bytes: number): void {
    if (!this.#isWaiter) super.withholdWindow(bytes);
  }

  override fail(error: EtcdError): void {
    const isAccurate =
      !this.#mayHaveEffect ||
      isOutcomeUnknown(error) ||
      // The command was applied, but its comparison failed.
      error.message === errElectionNotLeader.message ||
      (this.#isWaiter && lostPlaceMessages.has(error.message));
    this.call.fail(isAccurate ? error : errTimeout);
  }
}
