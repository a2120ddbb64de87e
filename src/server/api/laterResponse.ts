// The end of a response whose rows were only measured (state/apply/laterRows.ts). The listener requests
// its parts one by one, and each is queued as a small read of its own.
import { totalBytes } from "../../base/bytes.ts";
import { EtcdError } from "../../base/errors.ts";
import { maxOf } from "../../base/extremes.ts";
import type { MemberService, ReadCompletion } from "../../member/service.ts";
import { LaterRows } from "../../state/apply/laterRows.ts";
import { defaultReadBounds } from "../../state/apply/readBounds.ts";
import type { LaterParts, PartReceiver, UnaryCall } from "./call.ts";

export type ResponsePart = Uint8Array | LaterRows;

const isEncoded = (part: ResponsePart): part is Uint8Array => !(part instanceof LaterRows);

/** Responds with the parts. Call it in the turn that has measured their rows. */
export function respondWithParts(
  member: MemberService,
  call: UnaryCall,
  parts: readonly ResponsePart[],
): void {
  const laterFrom = parts.findIndex((part) => !isEncoded(part));
  if (laterFrom < 0) call.respondInParts(parts.filter(isEncoded));
  else {
    const later = new LaterResponse(member, call, parts.slice(laterFrom));
    call.respondInParts(parts.slice(0, laterFrom).filter(isEncoded), later);
  }
}

class LaterResponse implements LaterParts, ReadCompletion {
  readonly length: number;
  readonly heldBytes: number;
  readonly call: UnaryCall;
  readonly user: string;
  readonly keysToVisit = defaultReadBounds.step.keys;
  hasMore = false;
  readonly #member: MemberService;
  /** In reverse order. */
  readonly #unsent: ResponsePart[];
  readonly #holds: (() => void)[];
  #receiver: PartReceiver | undefined;

  constructor(member: MemberService, call: UnaryCall, parts: readonly ResponsePart[]) {
    const rows = parts.filter((part) => part instanceof LaterRows);
    this.#member = member;
    this.call = call;
    this.user = member.access.userName;
    this.length = totalBytes(parts);
    this.heldBytes = maxOf(rows.map(({ heldBytes }) => heldBytes));
    this.#unsent = parts.filter(({ length }) => length > 0).reverse();
    this.#holds = rows.map((each) => each.hold());
  }

  request(receiver: PartReceiver): void {
    this.#receiver = receiver;
    this.#member.readOn(this);
  }

  close(): void {
    this.#receiver = undefined;
    this.#unsent.length = 0;
    for (const release of this.#holds.splice(0)) release();
  }

  onReady(): void {
    const [receiver, next] = [this.#receiver, this.#unsent.at(-1)];
    this.hasMore = false;
    if (receiver === undefined || next === undefined) return;
    try {
      const part = isEncoded(next) ? next : this.#member.state.step(next);
      this.hasMore = part.length === 0;
      if (this.hasMore) return;
      if (isEncoded(next) || next.isRead) this.#unsent.pop();
      const isLast = this.#unsent.length === 0;
      if (isLast) this.close();
      this.#receiver = undefined;
      receiver.onPart(part, isLast);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.onRejected(error);
    }
  }

  onRejected(error: EtcdError): void {
    const receiver = this.#receiver;
    this.hasMore = false;
    this.close();
    receiver?.onFailed(error);
  }
}
