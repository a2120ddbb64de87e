// Clients do not retry a denied request, so a member must not deny one because its own users and
// roles are out of date. A denial is sent only after a quorum round has confirmed it.
//
// If users or roles have changed meanwhile, the request runs again. Without a quorum, the client
// gets `Unavailable`. The exception is a request without credentials at a member that knows no
// leader, which is denied at once.

import { noMember } from "../../base/brand.ts";
import { copyBytes } from "../../base/bytes.ts";
import {
  EtcdError,
  errAuthOldRevision,
  errInvalidAuthToken,
  errPermissionDenied,
  errUserEmpty,
} from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import {
  type CallMetadata,
  hasCredentials,
  noopStreamHandler,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
  tokenOf,
  type UnaryCall,
  type UnaryMethod,
} from "../call.ts";
import { ForwardingCall, ForwardingStream } from "../callWrappers.ts";
import { whenCurrent } from "../handlers.ts";
import { BufferedStream } from "./bufferedStream.ts";

/** Whether a denial needs a quorum round. Without a leader, missing credentials need none. */
export function needsConfirmation(
  member: MemberService,
  call: CallMetadata,
  error: EtcdError,
): boolean {
  if (error === errUserEmpty) return hasCredentials(call) || member.status().leader !== noMember;
  if (error === errPermissionDenied) return true;
  // Without a token, this error means that the certificate's user is unknown.
  return error === errInvalidAuthToken && tokenOf(call) === undefined;
}

/** The result changes with the users and roles, and when authentication is enabled or disabled. */
const computeAuthVersion = ({ auth }: MemberService): number =>
  2 * auth.revision + (auth.isEnabled ? 1 : 0);

/** Repeats a denied request if the users, roles or `auth enable` have changed since it began. */
export class ConfirmingCall extends ForwardingCall {
  readonly #member: MemberService;
  readonly #method: UnaryMethod;
  readonly #message: Uint8Array;
  readonly #authVersion: number;
  #hasWaited = false;

  /** @param message must stay valid until the call ends. */
  constructor(member: MemberService, call: UnaryCall, method: UnaryMethod, message: Uint8Array) {
    super(call);
    this.#member = member;
    this.#method = method;
    this.#message = message;
    this.#authVersion = computeAuthVersion(member);
  }

  start(): void {
    this.#method(this, this.#message);
    this.#hasWaited = true;
  }

  override fail(error: EtcdError): void {
    const { call } = this;
    const hasChanged = (): boolean => computeAuthVersion(this.#member) !== this.#authVersion;
    // A request that has waited was denied after its own quorum round, or at its place in the log.
    const isFinal = this.#hasWaited && !hasChanged();

    // The lock and election services wrap the member's errors.
    const denial = error.cause instanceof EtcdError ? error.cause : error;
    // A command carries this member's auth revision, so the old revision may be the member's own.
    const mayBeStale =
      denial === errAuthOldRevision ? hasChanged() : needsConfirmation(this.#member, call, denial);
    if (isFinal || !mayBeStale) {
      call.fail(error);
      return;
    }

    whenCurrent(this.#member, call, () => {
      if (hasChanged() && !call.cancelled) this.#method(call, this.#message);
      else call.fail(error);
    });
  }
}

/** Restarts a stream's handler if it denies the last request instead of responding to it. */
export class ConfirmingStream extends ForwardingStream implements StreamHandler {
  readonly #member: MemberService;
  readonly #method: StreamMethod;
  #handler: StreamHandler = noopStreamHandler;
  /** The buffer exists only during the quorum round. */
  #buffer: BufferedStream | undefined;
  /** The last request, until something is written. */
  #request: Uint8Array | undefined;
  /** False once the last request has had a response or a quorum round. */
  #mayRestart = true;
  #isHalfClosed = false;

  constructor(member: MemberService, call: StreamCall, method: StreamMethod) {
    super(call);
    this.#member = member;
    this.#method = method;
  }

  start(): StreamHandler {
    this.#handler = this.#method(this);
    return this;
  }

  override write(message: Uint8Array): boolean {
    this.#onResponse();
    return this.call.write(message);
  }

  override writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean {
    this.#onResponse();
    return this.call.writeInParts(parts, laterBytes);
  }

  override fail(error: EtcdError): void {
    const { call } = this;
    if (!this.#mayRestart || !needsConfirmation(this.#member, call, error)) {
      call.fail(error);
      return;
    }

    const buffer = new BufferedStream(call, error);
    this.#buffer = buffer;
    this.#mayRestart = false;
    if (this.#request !== undefined) buffer.onMessage(this.#request);
    if (this.#isHalfClosed) buffer.onHalfClose();

    whenCurrent(this.#member, call, () =>
      buffer.start(() => {
        this.#buffer = undefined;
        this.#handler = this.#method(this);
        return this.#handler;
      }),
    );
  }

  onMessage(message: Uint8Array): void {
    if (this.#buffer !== undefined) {
      this.#buffer.onMessage(message);
      return;
    }

    this.#request = copyBytes(message);
    this.#mayRestart = true;
    this.#handler.onMessage(message);
  }

  onHalfClose(): void {
    this.#isHalfClosed = true;
    (this.#buffer ?? this.#handler).onHalfClose();
  }

  onDrain(): void {
    (this.#buffer ?? this.#handler).onDrain();
  }

  onCancel(): void {
    (this.#buffer ?? this.#handler).onCancel();
  }

  #onResponse(): void {
    this.#request = undefined;
    this.#mayRestart = false;
  }
}
