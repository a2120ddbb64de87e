// How a proxy that terminates HTTP/2 responds in its member's place.
import { StatusCode } from "../../../src/base/errors.ts";
import { finalIfUnrouted, proxyFailure } from "../../../src/client/connection/proxyErrors.ts";
import type { Failure } from "../../../src/protocol/batch/callBatch.ts";

/**
 * What it does with a path outside etcd's services.
 * - `denies`: it responds with a gRPC status and a message, as Envoy's access rules do.
 * - `forbids`, `lacks`: it responds with the HTTP status 403 or 404.
 * - `resets`: it resets the stream.
 * - `closes`: it closes the connection.
 */
export const proxyFilters = ["denies", "denies", "forbids", "lacks", "resets", "closes"] as const;

export interface ProxyOptions {
  /** The status with which it responds for a dead member. */
  readonly deadStatus: number;
  readonly filter: (typeof proxyFilters)[number] | "forwards";
  /** With `closes`: the only services that it admits, if these are not all of etcd's. */
  readonly services?: readonly string[];
  /** It retires a connection with this request, as nginx does, and ignores later ones. */
  readonly requestsMax?: number;
  /** The round trip between the proxy and its member. Default: none. */
  readonly memberDelayMs?: number;
}

export const isEtcdPath = (path: string): boolean => path.startsWith("/etcdserverpb.");

/** The failures are those that `grpcTransport.ts` makes of the responses. */
export const createStatusFailure = (path: string, status: number): Failure =>
  finalIfUnrouted(path, proxyFailure(status));

/** @returns undefined if the proxy forwards the request. */
export function applyFilter(proxy: ProxyOptions, path: string): Failure | "close" | undefined {
  const { filter, services = [""] } = proxy;
  if (services.some((name) => path.startsWith(`/etcdserverpb.${name}`))) return undefined;

  switch (filter) {
    case "forwards":
      return undefined;
    case "denies":
      return { code: StatusCode.permissionDenied, message: "RBAC: access denied" };
    case "forbids":
      return createStatusFailure(path, 403);
    case "lacks":
      return createStatusFailure(path, 404);
    case "resets":
      return { code: StatusCode.unavailable, message: "the stream was reset" };
    case "closes":
      return "close";
  }
}
