// gRPC on top of our HTTP/2 server: checks request heads and passes calls to their methods.

import type { MethodTable, StreamMethod, UnaryMethod } from "../../api/call.ts";
import { SessionWrites } from "../../api/sessionWrites.ts";
import type { EtcdError } from "../../base/errors.ts";
import { type Log, silentLog } from "../../base/ports.ts";
import type { NamedSessions } from "../../member/ordering/namedSessions.ts";
import type { RequestHead } from "../../protocol/http2/requestHead.ts";
import type {
  ConnectionCaller,
  ConnectionObserver,
  Http2Stream,
  RequestHandler,
  Route,
} from "../../protocol/http2/stream.ts";
import type { Timers } from "../../protocol/http2/timers.ts";
import {
  orderedPaths,
  sessionHeader,
  sessionNameLengthMax,
} from "../../protocol/ordering/fence.ts";
import { findProxyHeader } from "../tls/clientCertificate.ts";
import { DeadlineWheel, parseTimeoutMs } from "./deadlines.ts";
import {
  errContentType,
  errHttpMethod,
  errMalformedTimeout,
  errNoDecompressor,
  errNotServed,
  errTooManyStreams,
} from "./errors.ts";
import type { CallContext, CallHead, GrpcLimits } from "./exchange.ts";
import { messagePrefixBytes } from "./messageReader.ts";
import { GrpcStats } from "./stats.ts";
import { statusFields } from "./status.ts";
import { StreamExchange } from "./streaming.ts";
import { UnaryExchange } from "./unary.ts";

export interface GrpcServerOptions {
  readonly methods: MethodTable;
  readonly limits: GrpcLimits;
  readonly timers: Timers;
  /** Receives the connections whose writes carry the name of a session. */
  readonly sessions?: NamedSessions | undefined;
  /** Counts the calls. */
  readonly stats?: GrpcStats;
  readonly log?: Log;
  /**
   * Called when a method throws an error that is not a rejection. If this callback throws, the
   * server does not catch that.
   */
  readonly onInternalError: (error: unknown) => void;
}

export class GrpcServer implements RequestHandler {
  readonly #methods: MethodTable;
  readonly #context: CallContext;
  readonly #sessions: NamedSessions | undefined;
  readonly #sessionWrites = new WeakMap<ConnectionCaller, SessionWrites>();
  readonly #log: Log;
  #hasLoggedProxy = false;

  constructor(options: GrpcServerOptions) {
    const { methods, limits, timers, stats, onInternalError } = options;
    this.#methods = methods;
    this.#sessions = options.sessions;
    this.#log = options.log ?? silentLog;
    this.#context = {
      limits,
      deadlines: new DeadlineWheel(timers),
      prefix: Buffer.alloc(messagePrefixBytes),
      stats: stats ?? new GrpcStats(),
      clock: timers,
      onInternalError,
    };
  }

  route(head: RequestHead, _isSecure: boolean, caller: ConnectionCaller): Route {
    const rejection = checkHead(head);
    if (rejection !== undefined) return rejectedRoute(rejection.error, rejection.httpStatus);

    const unary = this.#methods.unary.get(head.path);
    if (unary !== undefined) {
      const method = this.#withSession(head, caller, unary);
      return unaryRoute(this.#callHead(head, "unary", caller), method);
    }

    const stream = this.#methods.stream.get(head.path);
    if (stream !== undefined) return streamRoute(this.#callHead(head, "stream", caller), stream);

    return rejectedRoute(errNotServed(head.path, this.#methods), 200);
  }

  reject(_head: RequestHead, stream: Http2Stream): void {
    stream.endWith(statusFields(errTooManyStreams), 200);
  }

  connect(caller: ConnectionCaller, ping: () => void): ConnectionObserver | undefined {
    if (this.#sessions === undefined) return undefined;

    const writes = new SessionWrites(this.#sessions, ping);
    this.#sessionWrites.set(caller, writes);
    return {
      onPong: () => writes.session?.onConfirmed(),
      onClose: () => writes.session?.close(),
    };
  }

  /** Only Quorlet's own commands name their sessions over gRPC. */
  #withSession(head: RequestHead, caller: ConnectionCaller, method: UnaryMethod): UnaryMethod {
    const name = orderedPaths.has(head.path) ? head.get(sessionHeader) : undefined;
    if (name === undefined || name.length > sessionNameLengthMax) return method;

    const writes = this.#sessionWrites.get(caller);
    if (writes === undefined) return method;
    return (call, message) => writes.run(name, method, call, message);
  }

  #callHead(head: RequestHead, kind: "unary" | "stream", caller: ConnectionCaller): CallHead {
    const context = this.#context;
    const stats = context.stats.of(head.path);
    const client = context.stats.client(kind, head.get("client-api-version"));
    const isGzip = head.get("grpc-encoding") === "gzip";
    const timeoutText = head.get("grpc-timeout");
    const timeoutMs = timeoutText === undefined ? undefined : parseTimeoutMs(timeoutText);
    const certificateUser = this.#identifyByCertificate(head, caller);
    return { context, head, timeoutMs, isGzip, stats, client, caller, certificateUser };
  }

  /** A reverse proxy presents its certificate for all its clients, so their calls have no user. */
  #identifyByCertificate(head: RequestHead, caller: ConnectionCaller): string | undefined {
    if (caller.name === undefined) return undefined;
    const header = findProxyHeader((name) => head.get(name));
    if (header === undefined) return caller.name;

    // The error that the caller receives, "user name is empty", does not name the cause.
    if (!this.#hasLoggedProxy) {
      this.#hasLoggedProxy = true;
      this.#log.info("calls with a forwarding header do not run as the certificate's user", {
        header,
        user: caller.name,
        address: caller.address,
      });
    }
    return undefined;
  }
}

const unaryRoute = (call: CallHead, method: UnaryMethod): Route => ({
  open(stream, ended) {
    const exchange = new UnaryExchange(call, method, stream);
    if (ended) exchange.onData(noBytes, 0, 0, true);
    return exchange;
  },
});

const streamRoute = (call: CallHead, method: StreamMethod): Route => ({
  open(stream, ended) {
    const exchange = new StreamExchange(call, stream);
    exchange.start(method, ended);
    return exchange;
  },
});

const rejectedRoute = (error: EtcdError, httpStatus: number): Route => ({
  open: (stream) => void stream.endWith(statusFields(error), httpStatus),
});

interface HeadRejection {
  readonly error: EtcdError;
  readonly httpStatus: number;
}

// Checks in grpc-go's order. `te` is not required: proxies remove it, and nothing depends on it.
function checkHead(head: RequestHead): HeadRejection | undefined {
  const contentType = head.get("content-type") ?? "";
  if (!isGrpc(contentType)) return { error: errContentType(contentType), httpStatus: 415 };
  if (head.method !== "POST") return { error: errHttpMethod(head.method), httpStatus: 405 };

  const timeout = head.get("grpc-timeout");
  if (timeout !== undefined && parseTimeoutMs(timeout) === undefined) {
    return { error: errMalformedTimeout(timeout), httpStatus: 400 };
  }

  const encoding = head.get("grpc-encoding") ?? "identity";
  if (encoding !== "identity" && encoding !== "gzip") {
    return { error: errNoDecompressor(encoding), httpStatus: 200 };
  }
  return undefined;
}

function isGrpc(contentType: string): boolean {
  const base = "application/grpc";
  if (contentType === base) return true;
  return contentType.startsWith(`${base}+`) || contentType.startsWith(`${base};`);
}

const noBytes = Buffer.alloc(0);
