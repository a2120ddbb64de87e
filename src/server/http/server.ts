// The HTTP API: responds to every request that is not gRPC, on any kind of connection.

import type { MethodTable } from "../../api/call.ts";
import { errDeadlineExceeded, errUnknownMethod } from "../../base/errors.ts";
import { systemTimers, type Timers } from "../../protocol/http2/timers.ts";
import { isFiniteMethod } from "../../protocol/methods.ts";
import { DeadlineWheel, parseTimeoutMs } from "../grpc/deadlines.ts";
import { GrpcStats } from "../grpc/stats.ts";
import {
  type AccessRules,
  defaultAccess,
  disallowedHost,
  disallowedHostText,
  disallowedOriginText,
  hasDisallowedOrigin,
  isOriginAllowed,
  unlistedOriginText,
} from "./access.ts";
import type { CallEnvironment } from "./environment.ts";
import { errBadTimeout, errMethodNotAllowed, errNotFound, rejectRequest } from "./errors.ts";
import {
  defaultHttpLimits,
  type Fields,
  type HttpLimits,
  type HttpReply,
  type HttpRequest,
  plainType,
} from "./exchange.ts";
import { JsonReader } from "./jsonReader.ts";
import { cleanPath, escapedPath } from "./requestTarget.ts";
import { type JsonRoute, jsonRoutes } from "./routes.ts";
import { JsonStreamCall } from "./streams.ts";
import { type CallParts, callUnary } from "./unary.ts";

/** Answers GET on a path that is not a call: health, version, metrics. */
export type Page = (request: HttpRequest, reply: HttpReply) => void;

export interface HttpApiOptions {
  readonly methods: MethodTable;
  /** Whether to serve the JSON API besides the pages. Default: true. */
  readonly json?: boolean;
  /** The pages, by path. */
  readonly pages?: ReadonlyMap<string, Page>;
  readonly access?: AccessRules;
  readonly limits?: Partial<HttpLimits>;
  readonly timers?: Timers;
  /** Counts the calls. */
  readonly stats?: GrpcStats;
  readonly onInternalError: (error: unknown) => void;
}

/** What to do with the body of a request. */
export type BodyConsumer =
  /** Ignore it: the response does not depend on it. */
  | { readonly kind: "none" }
  | { readonly kind: "buffered"; readonly onBody: (body: Buffer) => void }
  | { readonly kind: "parts"; readonly onPart: (part: Buffer, ended: boolean) => void };

const noBody: BodyConsumer = { kind: "none" };
/** A shorter timeout has already expired. */
const timeoutMsMin = 0.05;
const apiPrefix = "/v3/";
const htmlType = ["Content-Type", "text/html; charset=utf-8"] as const;
const getOnly: Fields = [["Allow", "GET"], ...plainType];
const toDashboard: Fields = [
  ["Location", "ui/"],
  ["Vary", "Accept"],
];

export class HttpApi {
  readonly limits: HttpLimits;
  /** Decides which pages may call, and under which host names. */
  readonly access: AccessRules;
  readonly #methods: MethodTable | undefined;
  #knownRoutes: ReadonlyMap<string, JsonRoute> | undefined;
  readonly #pages: ReadonlyMap<string, Page>;
  readonly #environment: CallEnvironment;

  constructor(options: HttpApiOptions) {
    this.limits = { ...defaultHttpLimits, ...options.limits };
    this.access = options.access ?? defaultAccess;
    this.#methods = options.json === false ? undefined : options.methods;
    this.#pages = options.pages ?? new Map();
    this.#environment = {
      limits: this.limits,
      deadlines: new DeadlineWheel(options.timers ?? systemTimers),
      stats: options.stats ?? new GrpcStats(),
      onInternalError: options.onInternalError,
      reader: new JsonReader(),
    };
  }

  /** The routes are created for the first JSON request, since they need all descriptors. */
  get #routes(): ReadonlyMap<string, JsonRoute> {
    this.#knownRoutes ??= this.#methods === undefined ? new Map() : jsonRoutes(this.#methods);
    return this.#knownRoutes;
  }

  /** Whether the path belongs to a page or to the API. */
  knows(path: string): boolean {
    const canonicalPath = cleanPath(path);
    return canonicalPath.startsWith(apiPrefix) || this.#pages.has(canonicalPath);
  }

  isCall(path: string): boolean {
    return this.#routes.has(path);
  }

  /** Whether the path's call finishes without waiting for another client. */
  isFinite(path: string): boolean {
    const route = this.#routes.get(path);
    return route !== undefined && isFiniteMethod(route.rpc);
  }

  /**
   * Starts to serve a request.
   * @returns what to do with the body.
   */
  handle(request: HttpRequest, reply: HttpReply): BodyConsumer {
    const host = disallowedHost(request, this.access);
    if (host !== undefined) {
      reply.respond(421, plainType, `${disallowedHostText(host)}\n`);
    } else if (hasDisallowedOrigin(request, this.access)) {
      reply.respond(403, plainType, disallowedOriginText);
    } else if (!isOriginAllowed(request, this.access)) {
      reply.respond(403, plainType, unlistedOriginText);
    } else if (request.path === "") {
      // An empty path stands for an invalid request target.
      reply.respond(400, plainType, "400 Bad Request");
    } else if (request.method === "OPTIONS") {
      reply.respond(200, [], "");
    } else if (request.path === "*") {
      reply.respond(400, [], "");
    } else if (this.#methods !== undefined && request.path.startsWith(apiPrefix)) {
      return this.#serveCall(request, reply);
    } else {
      this.#servePage(request, reply);
    }
    return noBody;
  }

  /** The response for an unknown path. */
  notFound(reply: HttpReply): BodyConsumer {
    reply.respond(404, plainType, "404 page not found\n");
    return noBody;
  }

  #servePage(request: HttpRequest, reply: HttpReply): void {
    const page = this.#pages.get(request.path);
    // As in etcd, metrics accept any method.
    const isMethodAllowed = request.method === "GET" || request.path === "/metrics";

    if (opensRoot(request) && this.#pages.has("/ui/")) reply.respond(302, toDashboard, "");
    else if (page === undefined) this.#redirectOrReject(request, reply, () => this.notFound(reply));
    else if (isMethodAllowed) page(request, reply);
    else reply.respond(405, getOnly, "Method Not Allowed\n");
  }

  // Redirects to the canonical path: some clients append a path to an address that already ends in
  // a slash. After status 301, they would repeat a POST request without its body.
  #redirectOrReject(
    { method, path, query }: HttpRequest,
    reply: HttpReply,
    reject: () => void,
  ): void {
    const canonicalPath = path === "/v3" ? apiPrefix : cleanPath(path);
    if (canonicalPath === path) {
      reject();
      return;
    }

    const target = escapedPath(canonicalPath) + (query.size > 0 ? `?${query}` : "");
    const location = ["Location", target] as const;
    if (method === "GET" || method === "HEAD") {
      const href = target.replaceAll("&", "&amp;");
      reply.respond(307, [location, htmlType], `<a href="${href}">Temporary Redirect</a>.\n\n`);
    } else {
      reply.respond(307, [location], "");
    }
  }

  #serveCall(request: HttpRequest, reply: HttpReply): BodyConsumer {
    const route = this.#routes.get(request.path);
    if (route === undefined) {
      this.#redirectOrReject(request, reply, () => rejectRequest(reply, errNotFound));
      return noBody;
    }
    if (request.method !== "POST") {
      rejectRequest(reply, errMethodNotAllowed);
      return noBody;
    }
    if (route.kind === "missing") {
      const [, service = "", method = ""] = route.rpc.split("/");
      rejectRequest(reply, errUnknownMethod(service, method));
      return noBody;
    }

    const timeoutText = request.header("grpc-timeout") ?? "";
    const parsedMs = timeoutText === "" ? 0 : parseTimeoutHeaderMs(timeoutText);
    if (parsedMs === undefined) {
      rejectRequest(reply, errBadTimeout(timeoutText));
      return noBody;
    }
    // As in etcd's gateway, a timeout of zero sets no deadline.
    const timeoutMs = parsedMs === 0 ? undefined : parsedMs;
    if (timeoutMs !== undefined && timeoutMs < timeoutMsMin) {
      rejectRequest(reply, errDeadlineExceeded);
      return noBody;
    }

    const utf8 = request.query.get("encoding") === "utf8";
    const { messages } = route;
    const environment = this.#environment;
    const stats = environment.stats.of(route.rpc);
    stats.started++;
    if (stats.isFinite) environment.stats.track(reply);
    environment.stats.client(route.kind, request.header("client-api-version")).calls++;

    return begin(route, { request, reply, messages, environment, stats, timeoutMs, utf8 });
  }
}

/**
 * Whether a browser opens the root URL. Browsers list HTML first; Java's default lists GIF next.
 */
const opensRoot = (request: HttpRequest): boolean =>
  request.path === "/" &&
  request.method === "GET" &&
  /^text\/html\s*($|,(?! image\/gif))/i.test(request.header("accept") ?? "");

// Accepts longer numbers than gRPC does.
function parseTimeoutHeaderMs(text: string): number | undefined {
  const [, count = "", unit = ""] = /^([+-]?\d{1,18})([HMSmun])$/.exec(text) ?? [];
  return unit === "" ? undefined : Number(count) * (parseTimeoutMs(`1${unit}`) ?? 0);
}

function begin(route: Exclude<JsonRoute, { kind: "missing" }>, parts: CallParts): BodyConsumer {
  if (route.kind === "unary") {
    return { kind: "buffered", onBody: (body) => callUnary(route.method, parts, body) };
  }

  const call = new JsonStreamCall({ ...parts, isEndless: route.isEndless });
  call.start(route.method);
  return { kind: "parts", onPart: (part, ended) => call.onBody(part, ended) };
}
