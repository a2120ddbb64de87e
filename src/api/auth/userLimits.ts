// The optional limits of users on this member. Rates allow a burst of one second.

import { errTooManyRequests } from "../../base/errors.ts";
import type { Clock } from "../../base/ports.ts";
import { methodProperties } from "../../protocol/methods.ts";
import type { UserLimit } from "../../state/config/clusterConfig.ts";
import type {
  MethodTable,
  StreamCall,
  StreamedParts,
  StreamMethod,
  UnaryCall,
  UnaryMethod,
} from "../call.ts";
import { noopStreamHandler, sumResponseBytes } from "../call.ts";
import { StreamWrapper, UnaryWrapper } from "../callWrappers.ts";

/** What a user may still use. It can be overdrawn, since a response's size is known only later. */
class Account {
  readonly limit: UserLimit;
  bytes: number;
  #requests: number;
  #refilledMs: number;

  constructor(limit: UserLimit, nowMs: number) {
    this.limit = limit;
    this.bytes = limit.bytesPerSecond ?? Infinity;
    this.#requests = limit.requestsPerSecond ?? Infinity;
    this.#refilledMs = nowMs;
  }

  /** Counts a request, unless a rate is exceeded. */
  admits(nowMs: number): boolean {
    const { requestsPerSecond: requests = Infinity, bytesPerSecond: bytes = Infinity } = this.limit;
    const seconds = (nowMs - this.#refilledMs) / 1_000;
    this.#refilledMs = nowMs;
    if (seconds > 0) {
      this.#requests = Math.min(requests, this.#requests + requests * seconds);
      this.bytes = Math.min(bytes, this.bytes + bytes * seconds);
    }

    if (this.#requests <= 0 || this.bytes <= 0) return false;
    this.#requests--;
    return true;
  }
}

export class UserLimits {
  readonly #clock: Clock;
  readonly #onExceeded: (user: string) => void;
  /** The file that has the limits, in place of the cluster's settings. */
  file: string | undefined;
  #accounts = new Map<string, Account>();
  #limits: ReadonlyMap<string, UserLimit> | undefined;
  readonly #replicated: (() => ReadonlyMap<string, UserLimit>) | undefined;

  /** @param replicated returns the limits of the cluster: the same object until they change. */
  constructor(
    clock: Clock,
    onExceeded: (user: string) => void,
    replicated?: () => ReadonlyMap<string, UserLimit>,
  ) {
    this.#replicated = replicated;
    this.#clock = clock;
    this.#onExceeded = onExceeded;
  }

  /** Replaces all limits. They apply to later requests and watchers. */
  set(limits: ReadonlyMap<string, UserLimit>): void {
    this.#limits = limits;
    this.#accounts = new Map();
    for (const [user, limit] of limits) {
      this.#accounts.set(user, new Account(limit, this.#clock.nowMs()));
    }
  }

  /** @param count the user's watchers on this member. */
  allowsWatcher(user: string, count: number): boolean {
    if (count < (this.#findAccount(user)?.limit.watchers ?? Number.POSITIVE_INFINITY)) return true;
    this.#onExceeded(user);
    return false;
  }

  /**
   * Applies the user's rates to the methods that count against them.
   * @param isRelease selects requests that are not counted, since other clients may wait for them.
   */
  wrap(
    user: string,
    methods: MethodTable,
    isRelease: (path: string, message: Uint8Array) => boolean = () => false,
  ): MethodTable {
    if (user === "") return methods;

    const unary = new Map(methods.unary);
    const stream = new Map(methods.stream);
    const isLimited = (path: string): boolean => methodProperties.get(path)?.isLimited === true;

    for (const [path, method] of unary) {
      if (!isLimited(path)) continue;
      const limited = this.#unary(user, method, (message) => isRelease(path, message));
      unary.set(path, limited);
    }
    for (const [path, method] of stream) {
      if (isLimited(path)) stream.set(path, this.#stream(user, method));
    }
    return { unary, stream };
  }

  #findAccount(user: string): Account | undefined {
    const limits = this.file === undefined ? this.#replicated?.() : undefined;
    if (limits !== undefined && limits !== this.#limits) this.set(limits);
    return this.#accounts.get(user);
  }

  #unary(
    user: string,
    method: UnaryMethod,
    isRelease: (message: Uint8Array) => boolean,
  ): UnaryMethod {
    return (call, message) => {
      const account = this.#findAccount(user);
      if (account === undefined || isRelease(message)) return method(call, message);
      if (!this.#admits(user, account)) return call.fail(errTooManyRequests);

      account.bytes -= message.length;
      method(new MeteredCall(call, account), message);
    };
  }

  #stream(user: string, method: StreamMethod): StreamMethod {
    return (call) => {
      const account = this.#findAccount(user);
      if (account === undefined) return method(call);
      if (this.#admits(user, account)) return new MeteredStream(call, account).start(method);
      call.fail(errTooManyRequests);
      return noopStreamHandler;
    };
  }

  #admits(user: string, account: Account): boolean {
    const isAdmitted = account.admits(this.#clock.nowMs());
    if (!isAdmitted) this.#onExceeded(user);
    return isAdmitted;
  }
}

class MeteredCall extends UnaryWrapper {
  readonly #account: Account;

  constructor(call: UnaryCall, account: Account) {
    super(call);
    this.#account = account;
  }

  respond(message: Uint8Array): void {
    this.#account.bytes -= message.length;
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    this.#account.bytes -= sumResponseBytes(parts, later);
    this.call.respondInParts(parts, later);
  }
}

class MeteredStream extends StreamWrapper {
  readonly #account: Account;

  constructor(call: StreamCall, account: Account) {
    super(call);
    this.#account = account;
  }

  protected onRequest(message: Uint8Array): void {
    this.#account.bytes -= message.length;
  }

  protected onResponse(message: Uint8Array): void {
    this.#account.bytes -= message.length;
  }

  protected onEnd(): void {}
}
