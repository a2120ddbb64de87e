// Streams with the header `hasleader: true`. They are rejected if there is no leader, and ended if
// there is none for some time.
import { noMember } from "../base/brand.ts";
import { type EtcdError, errNoLeader } from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import {
  noopStreamHandler,
  type StreamCall,
  type StreamHandler,
  type StreamMethod,
} from "./call.ts";
import { ForwardingStream } from "./callWrappers.ts";

export function leaderBoundStream(member: MemberService, method: StreamMethod): StreamMethod {
  return (call) => {
    if (call.metadata("hasleader") !== "true") return method(call);
    if (member.status().leader !== noMember) return new LeaderBoundStream(member, call, method);
    call.fail(errNoLeader);
    return noopStreamHandler;
  };
}

/** Connects the call with its method, so that both can end the stream. */
class LeaderBoundStream extends ForwardingStream implements StreamHandler {
  readonly #unsubscribe: () => void;
  readonly #handler: StreamHandler;
  #isEnded = false;

  constructor(member: MemberService, call: StreamCall, method: StreamMethod) {
    super(call);
    this.#unsubscribe = member.onLeaderLost(() => this.#onLost());
    this.#handler = method(this);
  }

  override get cancelled(): boolean {
    return this.#isEnded || this.call.cancelled;
  }

  override write(message: Uint8Array): boolean {
    return !this.#isEnded && this.call.write(message);
  }

  override writeInParts(parts: readonly Uint8Array[], laterBytes: number): boolean {
    return !this.#isEnded && this.call.writeInParts(parts, laterBytes);
  }

  override end(): void {
    if (this.#finish()) this.call.end();
  }

  override fail(error: EtcdError): void {
    if (this.#finish()) this.call.fail(error);
  }

  onMessage(message: Uint8Array): void {
    if (!this.#isEnded) this.#handler.onMessage(message);
  }

  onUnauthenticated(message: Uint8Array, error: EtcdError): boolean {
    return this.#isEnded || this.#handler.onUnauthenticated?.(message, error) === true;
  }

  onHalfClose(): void {
    if (!this.#isEnded) this.#handler.onHalfClose();
  }

  onDrain(): void {
    if (!this.#isEnded) this.#handler.onDrain();
  }

  onCancel(): void {
    if (this.#finish()) this.#handler.onCancel();
  }

  #onLost(): void {
    if (!this.#finish()) return;
    this.call.fail(errNoLeader);
    this.#handler.onCancel();
  }

  #finish(): boolean {
    if (this.#isEnded) return false;
    this.#isEnded = true;
    this.#unsubscribe();
    return true;
  }
}
