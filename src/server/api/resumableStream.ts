// Keeps a temporary fault of one member from ending a watch or another endless stream for good.
//
// Go's client resumes a watch only after UNAVAILABLE or INTERNAL, and never after "no leader",
// which etcd sends only to a watch that requires a leader. A stream can meet that error in every
// quorum round, such as the one that confirms a token, so the rule applies around all other layers.
import {
  EtcdError,
  errCannotServe,
  errNoLeader,
  errTooManyRequests,
  StatusCode,
} from "../../base/errors.ts";
import type { MemberService } from "../../member/service.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";
import type { MethodTable, StreamCall } from "./call.ts";
import { StreamWrapper } from "./callWrappers.ts";

const watchPath = "/etcdserverpb.Watch/Watch";
/** The usual code of this error is UNKNOWN. */
const errWatchOverload = new EtcdError(StatusCode.unavailable, errTooManyRequests.message);

export function withResumableStreams(member: MemberService, methods: MethodTable): MethodTable {
  const stream = new Map(methods.stream);
  for (const [path, method] of methods.stream) {
    if (isFiniteMethod(path)) continue;
    stream.set(path, (call) => method(new ResumableStream(member, call, path)));
  }
  return { unary: methods.unary, stream };
}

class ResumableStream extends StreamWrapper {
  readonly #member: MemberService;
  readonly #path: string;

  constructor(member: MemberService, call: StreamCall, path: string) {
    super(call);
    this.#member = member;
    this.#path = path;
  }

  protected onRequest(): void {}
  protected onResponse(): void {}
  protected onEnd(): void {}

  override fail(error: EtcdError): void {
    this.call.fail(this.#selectError(error));
  }

  #selectError(error: EtcdError): EtcdError {
    if (error === errTooManyRequests && this.#path === watchPath) return errWatchOverload;
    // The election service sends this message with another code.
    if (error.message !== errNoLeader.message) return error;

    // A watch of a different history cannot resume correctly on another member.
    const isFinal = this.#member.isIsolated || this.metadata("hasleader") === "true";
    return isFinal ? error : errCannotServe;
  }
}
