// The target of a request (RFC 9112, 3.2), with its path in the one form that the server compares.

import { posix } from "node:path";
import { percentEscape } from "../grpc/status.ts";

export interface RequestTarget {
  /**
   * The unescaped path, with one character per byte. It is `*` for the server itself, and empty for
   * an invalid target.
   */
  readonly path: string;
  readonly query: URLSearchParams;
  /** Host in an absolute target; it replaces the Host header. */
  readonly host: string | undefined;
}

const simplePath = /^(?:\/[\w-]+)+$/;
const absolute = /^[a-z][a-z\d+.-]*:\/\/(?:[^/?#]*@)?([^/?#@]*)(.*)$/i;
const noQuery = new URLSearchParams();
const legacyPrefix = "/v3beta/";
const prefix = "/v3/";

export function readTarget(text: string): RequestTarget {
  if (simplePath.test(text) && !text.startsWith(legacyPrefix)) {
    return { path: text, query: noQuery, host: undefined };
  }

  const [, host, rest] = absolute.exec(text) ?? [];
  const pathAndQuery = rest ?? text;
  const queryAt = pathAndQuery.indexOf("?");
  const path = unescaped(queryAt < 0 ? pathAndQuery : pathAndQuery.slice(0, queryAt)) ?? "";

  return {
    path: path.startsWith(legacyPrefix) ? prefix + path.slice(legacyPrefix.length) : path,
    query: queryAt < 0 ? noQuery : new URLSearchParams(pathAndQuery.slice(queryAt + 1)),
    host,
  };
}

/** Returns the canonical form of a path, without empty segments and dot segments. */
export const cleanPath = (path: string): string => posix.join("/", path);

export function escapedPath(path: string): string {
  return path.replace(/[^\w$&+,/:;=@.~-]/g, percentEscape);
}

function unescaped(path: string): string | undefined {
  // A target with only a host means its root.
  if (path === "") return "/";
  if (!path.includes("%")) return path;
  if (/%(?![\da-f]{2})/i.test(path)) return undefined;
  return path.replace(/%([\da-f]{2})/gi, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
}
