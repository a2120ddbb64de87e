// Everything that a member serves over HTTP besides gRPC: JSON API, pages, upgrades.

import { defaultEtcdVersion, type EtcdVersion } from "../../base/etcdVersion.ts";
import { Http1Server, type UpgradeHandler } from "../http/http1.ts";
import { versionPage } from "../http/pages.ts";
import { HttpApi, type HttpApiOptions } from "../http/server.ts";
import { SocketMemories } from "../http/socketMemory.ts";

export interface HttpFrontendOptions extends HttpApiOptions {
  /** The version on the page `/version`. */
  readonly reportedVersion?: EtcdVersion;
  /** By default, the frontend has a memory budget of its own. */
  readonly memory?: SocketMemories;
  /** The handlers of WebSocket upgrades, by path. */
  readonly upgrades?: ReadonlyMap<string, UpgradeHandler>;
}

export interface HttpFrontend {
  readonly httpApi: HttpApi;
  readonly http1: Http1Server;
}

export function openHttpFrontend(options: HttpFrontendOptions): HttpFrontend {
  const version = versionPage(options.reportedVersion ?? defaultEtcdVersion);
  const pages = new Map([["/version", version], ...(options.pages ?? [])]);
  const httpApi = new HttpApi({ ...options, pages });

  const http1 = new Http1Server({
    httpApi,
    upgrades: options.upgrades ?? new Map(),
    memory: options.memory ?? new SocketMemories(),
  });
  return { httpApi, http1 };
}
