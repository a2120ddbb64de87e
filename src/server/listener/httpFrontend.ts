// Everything that a member serves over HTTP besides gRPC: JSON API, pages, upgrades.

import { defaultEtcdVersion, type EtcdVersion } from "../../base/etcdVersion.ts";
import { systemTimers, type Timers } from "../../protocol/http2/timers.ts";
import type { MethodTable } from "../api/call.ts";
import { GrpcStats } from "../grpc/stats.ts";
import { type AccessRules, defaultAccess } from "../http/access.ts";
import { defaultHttpLimits, type HttpLimits } from "../http/exchange.ts";
import { Http1Server, type UpgradeHandler } from "../http/http1.ts";
import { versionPage } from "../http/pages.ts";
import { HttpApi, type Page } from "../http/server.ts";
import { SocketMemories } from "../http/socketMemory.ts";

export interface HttpFrontendOptions {
  readonly methods: MethodTable;
  /** Whether to serve the JSON API. Default: true. */
  readonly json?: boolean;
  /** The version on the page `/version`. */
  readonly reportedVersion?: EtcdVersion;
  readonly access?: AccessRules;
  readonly limits?: Partial<HttpLimits>;
  /** By default, the frontend has a memory budget of its own. */
  readonly memory?: SocketMemories;
  readonly timers?: Timers;
  /** Pages besides `/version`, by path. */
  readonly pages?: ReadonlyMap<string, Page>;
  /** The handlers of WebSocket upgrades, by path. */
  readonly upgrades?: ReadonlyMap<string, UpgradeHandler>;
  /** Counts the calls. */
  readonly stats?: GrpcStats;
  readonly onInternalError: (error: unknown) => void;
}

export interface HttpFrontend {
  readonly httpApi: HttpApi;
  readonly http1: Http1Server;
}

export function openHttpFrontend(options: HttpFrontendOptions): HttpFrontend {
  const httpApi = new HttpApi({
    methods: options.json === false ? undefined : options.methods,
    pages: new Map([
      ["/version", versionPage(options.reportedVersion ?? defaultEtcdVersion)],
      ...(options.pages ?? []),
    ]),
    access: options.access ?? defaultAccess,
    limits: { ...defaultHttpLimits, ...options.limits },
    timers: options.timers ?? systemTimers,
    stats: options.stats ?? new GrpcStats(),
    onInternalError: options.onInternalError,
  });

  const http1 = new Http1Server({
    httpApi,
    upgrades: options.upgrades ?? new Map(),
    memory: options.memory ?? new SocketMemories(),
  });
  return { httpApi, http1 };
}
