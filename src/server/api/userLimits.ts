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
} from "./call.ts";
import { noopStreamHandler, responseBytesOf } from "./call.ts";
import { StreamWrapper, UnaryWrapper } from "./callWrappers.ts";

/** A token bucket that may be overdrawn, since the size of a response is known only afterwards. */
class TokenBucket {
  readonly #perSecond: number;
  #left: number;

  constructor(perSecond = Number.POSITIVE_INFINITY) {
    this.#perSecond = this.#left = perSecond;
  }

  get isAvailable(): boolean {
    return this.#left > 0;
  }

  refill(elapsedMs: number): void {
    if (elapsedMs > 0)
      this.#left = Math.min(this.#perSecond, this.#left + (this.#perSecond * elapsedMs) / 1_000);
  }

  take(amount: number): void {
    this.#left -= amount;
  }
}

interface Account {
  readonly limit: UserLimit;
  readonly requests: TokenBucket;
  readonly bytes: TokenBucket;
  refilledMs: number;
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
      const requests = new TokenBucket(limit.requestsPerSecond);
      const bytes = new TokenBucket(limit.bytesPerSecond);
      this.#accounts.set(user, { limit, requests, bytes, refilledMs: this.#clock.nowMs() });
    }
  }

  /** @param count the user's watchers on this member. */
  allowsWatcher(user: string, count: number): boolean {
    if (count < (this.#accountOf(user)?.limit.watchers ?? Number.POSITIVE_INFINITY)) return true;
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
    const [unary, stream] = [new Map(methods.unary), new Map(methods.stream)];
    const isLimited = (path: string): boolean => methodProperties.get(path)?.isLimited === true;
    for (const [path, method] of unary)
      if (isLimited(path))
        unary.set(
          path,
          this.#unary(user, method, (message) => isRelease(path, message)),
        );
    for (const [path, method] of stream)
      if (isLimited(path)) stream.set(path, this.#stream(user, method));
    return { unary, stream };
  }

  #accountOf(user: string): Account | undefined {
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
      const account = this.#accountOf(user);
      if (account === undefined || isRelease(message)) return method(call, message);
      if (!this.#admits(user, account)) return call.fail(errTooManyRequests);
      account.bytes.take(message.length);
      method(new MeteredCall(call, account.bytes), message);
    };
  }

  #stream(user: string, method: StreamMethod): StreamMethod {
    return (call) => {
      const account = this.#accountOf(user);
      if (account === undefined) return method(call);
      if (this.#admits(user, account)) return new MeteredStream(call, account.bytes).start(method);
      call.fail(errTooManyRequests);
      return noopStreamHandler;
    };
  }

  #admits(user: string, account: Account): boolean {
    const { requests, bytes } = account;
    const nowMs = this.#clock.nowMs();
    requests.refill(nowMs - account.refilledMs);
    bytes.refill(nowMs - account.refilledMs);
    account.refilledMs = nowMs;
    const isAdmitted = requests.isAvailable && bytes.isAvailable;
    if (isAdmitted) requests.take(1);
    else this.#onExceeded(user);
    return isAdmitted;
  }
}

class MeteredCall extends UnaryWrapper {
  readonly #bytes: TokenBucket;

  constructor(call: UnaryCall, bytes: TokenBucket) {
    super(call);
    this.#bytes = bytes;
  }

  respond(message: Uint8Array): void {
    this.#bytes.take(message.length);
    this.call.respond(message);
  }

  respondInParts(parts: readonly Uint8Array[], later?: StreamedParts): void {
    this.#bytes.take(responseBytesOf(parts, later));
    this.call.respondInParts(parts, later);
  }
}

class MeteredStream extends StreamWrapper {
  readonly #bytes: TokenBucket;

  constructor(call: StreamCall, bytes: TokenBucket) {
    super(call);
    this.#bytes = bytes;
  }

  protected onRequest(message: Uint8Array): void {
    this.#bytes.take(message.length);
  }

  protected onResponse(message: Uint8Array): void {
    this.#bytes.take(message.length);
  }

  protected onEnd(): void {}
}
