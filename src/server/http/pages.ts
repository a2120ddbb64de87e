// Pages about the member, except its health.
import { gzip } from "node:zlib";
import { type EtcdVersion, storageVersion, toClusterVersion } from "../../base/etcdVersion.ts";
import { jsonType } from "./exchange.ts";
import type { Page } from "./server.ts";

/** A page that is rendered for each request, and compressed if the client accepts gzip. */
export function textPage(contentType: string, render: () => string): Page {
  const type = ["Content-Type", contentType] as const;
  return (request, reply) => {
    const text = render();
    if (!acceptsGzip(request.header("accept-encoding") ?? "")) {
      reply.respond(200, [type], text);
    } else {
      // Compress on the pool: a page of a few hundred kilobytes takes milliseconds.
      gzip(text, (error, bytes) => {
        if (error !== null) reply.abort();
        else reply.respond(200, [type, ["Content-Encoding", "gzip"]], bytes);
      });
    }
  };
}

export function acceptsGzip(accepted: string): boolean {
  return accepted.split(",").some((item) => {
    const match = /^\s*gzip\s*(?:;\s*q\s*=\s*([\d.]+)\s*)?$/i.exec(item);
    return match !== null && Number(match[1] ?? 1) > 0;
  });
}

export function versionPage(version: EtcdVersion): Page {
  const body = JSON.stringify({
    etcdserver: version,
    etcdcluster: toClusterVersion(version),
    storage: storageVersion,
  });
  return (_request, reply) => reply.respond(200, [jsonType], body);
}
