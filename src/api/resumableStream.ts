// Keeps a temporary fault of one member from ending a watch or another endless stream for good.
//
// Go's client resumes a watch only after UNAVAILABLE or INTERNAL, and never after "no leader",
// which etcd sends only to a watch that requires a leader. A stream can meet that error in every
// quorum round, such as the one that confirms a token, so the rule applies around all other layers.
// It also applies to the login with which the client begins each stream.
import {
  EtcdError,
  errCannotServe,
  errNoLeader,
  errTooManyRequests,
  StatusCode,
} from "../base/errors.ts";
import type { MemberService } from "../member/service.ts";
import { isFiniteMethod } from "../protocol/methods.ts";
import type { MethodTable, StreamCall, UnaryCall } from "./call.ts";
import { ForwardingCall, ForwardingStream } from "./callWrappers.ts";
import { isNoLeaderFinal, selectLoginError } from "./clientKinds.ts";

const logInPath = "/etcdserverpb.Auth/Authenticate";
const watchPath = "/etcdserverpb.Watch/Watch";
/** The usual code of this error is UNKNOWN. */
const errWatchOverload = new EtcdError(StatusCode.unavailable, errTooManyRequests.message);

export function withResumableStreams(member: MemberService, methods: MethodTable): MethodTable {
  const stream = new Map(methods.stream);
  for (const [path, method] of methods.stream) {
    if (isFiniteMethod(path)) continue;
    stream.set(path, (call) => method(new ResumableStream(member, call, path)));
  }

  const unary = new Map(methods.unary);
  const logIn = unary.get(logInPath);
  if (logIn !== undefined) {
    unary.set(logInPath, (call, message) => logIn(new LoginCall(member, call), message));
  }
  return { unary, stream };
}

class LoginCall extends ForwardingCall {
  readonly #member: MemberService;

  constructor(member: MemberService, call: UnaryCall) {
    super(call);
    this.#member = member;
  }

  override fail(error: EtcdError): void {
    this.call.fail(selectLoginError(this, this.#member, error));
  }
}

class ResumableStream extends ForwardingStream {
  readonly #member: MemberService;
  readonly #path: string;

  constructor(member: MemberService, call: StreamCall, path: string) {
    super(call);
    this.#member = member;
    this.#path = path;
  }

  override fail(error: EtcdError): void {
    this.call.fail(this.#selectError(error));
  }

  #selectError(error: EtcdError): EtcdError {
    if (error === errTooManyRequests && this.#path === watchPath) return errWatchOverload;
    // The election service sends this message with another code.
    if (error.message !== errNoLeader.message) return error;
    return isNoLeaderFinal(this, this.#member) ? error : errCannotServe;
  }
}
